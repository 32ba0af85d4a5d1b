name: ci
description: Prepares a runner for the project's own tests, and runs make as root.
inputs:
  target:
    description: The targets of make. Variables may follow, as in "test CONSTRAINTS=".
    required: true
  python-version:
    description: The version of Python.
    default: "3.11"

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      with:
        python-version: ${{ inputs.python-version }}
    - run: sudo apt-get update && sudo apt-get install -y nftables iptables iproute2
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
    - name: Add the source of PostgreSQL 15, which Ubuntu lacks
      run: sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
      shell: bash
    - name: Allow the user namespaces of the tests without root
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
    # Tests install packages and change users. These users must reach the files.
    # The variables are named, because sudo-rs ignores a bare --preserve-env.
    - name: Run the tests as root
      run: |
        chmod o+x "$HOME"
        sudo env "HOME=$HOME" "PATH=$PATH" "PYTHON=$(command -v python)" \
          "MAMBA_ROOT_PREFIX=$MAMBA_ROOT_PREFIX" bash .ci/run $TARGET
      shell: bash
      env:
        TARGET: ${{ inputs.target }}
