// Package same tests whether small projects with real frameworks end the same through rc as on a
// laptop. It has only tests, which ./scripts/test --frameworks runs.
//
// A scenario is a directory in testdata with a script steps.sh. In that script, "run COMMAND" is a
// job, and "here COMMAND" always runs on the laptop. The facts of a scenario are its lines of output
// that begin with "= ", and the commands that have failed. Each scenario is played in a new
// repository: once without rc, and once after rc init, with a host that shares none of its files.
//
// The facts must be equal, unless differences_test.go lists the scenario. Start there.
package same
