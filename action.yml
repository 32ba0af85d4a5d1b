name: Quorum Harness
description: Runs the suite in harness.toml. Failures appear as annotations and in the summary. Their runs are uploaded, except files with secrets.
inputs:
  config:
    description: The file with the suite.
    default: harness.toml
  budget:
    description: "Time for all runs together. Default: the budget in the file, or else 10m."
  fail-on:
    description: "With `inconclusive`, a single inconclusive run fails the job. Default: as in the file."
  artifact:
    description: "The name of the artifact with the summary and the failed runs. Default: harness-runs, with a suffix in a matrix or a re-run."
  packages:
    description: "Further Python packages that your clients import, as the lines of a requirements file."
  python-version:
    description: The version of Python for the harness and your clients.
    default: "3.11"
outputs:
  out:
    description: The folder with the summary and the failed runs. The action's second use in a job writes to runs-2.
    value: ${{ steps.settings.outputs.out }}
  artifact:
    description: The name under which this folder was uploaded.
    value: ${{ steps.upload.outcome == 'failure' && steps.settings.outputs.other-artifact || steps.settings.outputs.artifact }}
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      id: python
      with:
        python-version: ${{ inputs.python-version }}
        update-environment: "false"
    # Later steps of the job keep their Python, and get only the command harness.
    - name: Install the harness
      id: install
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
        PACKAGES: ${{ inputs.packages }}
      run: |
        bin=$(dirname "$PYTHON")
        # These builds of Python find libpython only below /opt/hostedtoolcache.
        lib=$(dirname "$bin")/lib
        export LD_LIBRARY_PATH="$lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
        requirements=$(mktemp .harness-XXXXXX)  # Paths in this file are relative to its folder.
        trap 'rm "$requirements"' EXIT
        printf '%s\n' "$PACKAGES" >"$requirements"
        "$PYTHON" -P -m pip install --quiet "${GITHUB_ACTION_PATH}[systems]" --requirement "$requirements"
        mkdir -p "$RUNNER_TEMP/harness-bin"
        cat >"$RUNNER_TEMP/harness-bin/harness" <<END
        #!/usr/bin/env bash
        export LD_LIBRARY_PATH=$(printf %q "$lib")"\${LD_LIBRARY_PATH:+:\$LD_LIBRARY_PATH}"
        exec $(printf %q "$bin/harness") "\$@"
        END
        chmod +x "$RUNNER_TEMP/harness-bin/harness"
        echo "$RUNNER_TEMP/harness-bin" >>"$GITHUB_PATH"
        echo "bin=$bin" >>"$GITHUB_OUTPUT"
        echo "libraries=$LD_LIBRARY_PATH" >>"$GITHUB_OUTPUT"
    - name: Read the settings
      id: settings
      shell: bash
      env:
        CONFIG: ${{ inputs.config }}
        BUDGET: ${{ inputs.budget }}
        ARTIFACT: ${{ inputs.artifact }}
        MATRIX: ${{ toJSON(matrix) }}
        BIN: ${{ steps.install.outputs.bin }}
        LD_LIBRARY_PATH: ${{ steps.install.outputs.libraries }}
      run: PATH="$BIN:$PATH" python -P -m harness.runs.github_action

    # The results of earlier suites show which failures are new. The pattern includes SQLite's
    # write-ahead log, which remains if the job is cancelled.
    - name: Restore earlier results
      uses: actions/cache/restore@v6
      with:
        path: ${{ steps.settings.outputs.out }}/results.sqlite*
        key: ${{ steps.settings.outputs.results-key }}
        restore-keys: ${{ steps.settings.outputs.results-prefix }}
    # Libraries run only in network namespaces. A hosted runner is discarded after the job, but the
    # settings of a self-hosted one belong to its owner.
    - name: Allow user namespaces
      if: runner.environment == 'github-hosted'
      shell: bash
      run: |
        setting=kernel.apparmor_restrict_unprivileged_userns
        if [ "$(sysctl -n "$setting" 2>/dev/null)" = 1 ]; then
          sudo -n sysctl -w "$setting=0" ||
            echo "::notice title=No user namespaces::The job cannot change $setting, so the runtime netns may not work."
        fi
    - name: Run the suite
      id: suite
      shell: bash
      env:
        CONFIG: ${{ inputs.config }}
        BUDGET: ${{ steps.settings.outputs.budget }}
        FAIL_ON: ${{ inputs.fail-on }}
        OUT: ${{ steps.settings.outputs.out }}
        BIN: ${{ steps.install.outputs.bin }}
        LD_LIBRARY_PATH: ${{ steps.install.outputs.libraries }}
      run: |
        umask g+r  # Otherwise a strict umask would mark every file as secret.
        PATH="$BIN:$PATH"
        # If the job is cancelled, only the step's own process gets the signals.
        exec harness suite --out="$OUT" ${BUDGET:+"--budget=$BUDGET"} ${FAIL_ON:+"--fail-on=$FAIL_ON"} -- "$CONFIG"
    - name: Save the results
      if: always() && steps.suite.outcome != 'skipped'
      uses: actions/cache/save@v6
      with:
        path: ${{ steps.settings.outputs.out }}/results.sqlite*
        key: ${{ steps.settings.outputs.results-key }}

    - name: Leave out the files with secrets
      id: files
      if: always() && steps.suite.outcome != 'skipped'
      shell: bash
      env:
        OUT: ${{ steps.settings.outputs.out }}
        BIN: ${{ steps.install.outputs.bin }}
        LD_LIBRARY_PATH: ${{ steps.install.outputs.libraries }}
      run: PATH="$BIN:$PATH" python -P -m harness.runs.github_action "$OUT"
    - name: Upload the runs
      id: upload
      if: always() && steps.files.outcome == 'success'
      continue-on-error: true
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.settings.outputs.artifact }}
        path: ${{ steps.files.outputs.folder }}
    # Another job may have taken the name.
    - name: Upload the runs under another name
      if: always() && steps.upload.outcome == 'failure'
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.settings.outputs.other-artifact }}
        path: ${{ steps.files.outputs.folder }}
