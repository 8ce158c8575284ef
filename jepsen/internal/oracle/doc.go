// Package oracle compares rc's Slurm commands with real Slurm. The same cases run on both, and must print the same.
//
// A case is a txtar file. Its first part is a bash script, which has the functions of testdata/functions.sh. Only its
// stdout is compared, because the messages of rc are its own. Two of its files are special:
//
//   - "recorded" is the output on real Slurm. Only -oracle.record writes it.
//   - "differences" states where rc differs on purpose. Each entry has a reason (#), the lines that Slurm prints (-)
//     and the lines that rc prints in their place (+).
//
// The cases of one directory in testdata run at the same time. Only those in testdata/alone run one after the
// other, because they need whole hosts, or because Slurm would spread their GPUs over two busy hosts.
//
// Start with cases_test.go.
package oracle
