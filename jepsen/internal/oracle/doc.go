// Package oracle compares rc's Slurm commands with real Slurm. Each test case runs on both systems
// and must produce the same output.
//
// A case is a txtar archive that begins with a bash script, which can call the functions in
// testdata/functions.sh. Only stdout is compared, because rc words its messages differently. Two
// files in the archive are special:
//
//   - "recorded" is the output on real Slurm. Only -oracle.record writes it.
//   - "differences" states where rc differs on purpose. Each entry has a reason (#), the lines that Slurm prints (-)
//     and the lines that rc prints in their place (+).
//
// Cases in the same testdata directory run concurrently. The cases in testdata/alone run
// sequentially, because they need whole hosts or because Slurm would spread their GPUs over two
// busy hosts.
//
// Start with cases_test.go.
package oracle
