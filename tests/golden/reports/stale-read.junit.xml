<?xml version="1.0" encoding="utf-8"?>
<testsuites>
  <testsuite name="harness.raft.register" timestamp="2026-11-23T14:30:00" failures="1" errors="0" skipped="0" tests="5" time="60.050">
    <testcase classname="harness.raft.register" name="linearizable" time="0.013">
      <failure type="violation" message="Process 7 read 3 from k7, 212 ms after the write of 4 had been acknowledged.">✕ BROKEN                                                         (exit code 1)
  Process 7 read 3 from k7, 212 ms after the write of 4 had been acknowledged.
  The answer came from n2, which had been cut off from the majority for 1.3 s
  and was still leader of term 3, while n4 was leader of term 4. “write 4” had
  been acknowledged by the leader n4. 935 ms before the answer, n4 was seen as
  the new leader.
  Likely cause (a guess): Writes are acknowledged before a majority has them.

  process 2  ①├ write 3 ┤
  process 5                 ②├ write 4 ┤
  process 7                             ③├ read → 3 ┤ ✕   legal: 4
  k7            3 or ?  │ 3 │  3 or 4  │   4 only
             during F2 partition n1 n2 | n3 n4 n5 (leader was n2)

  2,592 operations: 2,533 ok, 12 failed, 47 unknown. 5 faults: all took
  effect, all undone.
  ✓ majority-commit, one-leader, liveness
  Reproduce this run     harness run --target raft --workload register --nemesis partition,kill,clock --runtime docker --bug stale-read --seed 7312946
  Accept it              harness accept 0e7b897 --reason "TEXT"
  Report                 runs/register-partition+kill+clock/20261123T143000Z-7312946/report.html
  Next: Make it smaller  harness shrink runs/register-partition+kill+clock/20261123T143000Z-7312946
</failure>
    </testcase>
    <testcase classname="harness.raft.register" name="majority-commit" time="0.013" />
    <testcase classname="harness.raft.register" name="one-leader" time="0.013" />
    <testcase classname="harness.raft.register" name="liveness" time="0.013" />
    <testcase classname="harness.raft.register" name="adequacy" time="60.000" />
    <system-out>raft · register · partition,kill,clock · docker · seed 7312946
2,592 operations: 2,533 ok, 12 failed, 47 unknown
python 3.11.2
quorum-harness 0.1.0
raft 0.1.0
</system-out>
  </testsuite>
</testsuites>
