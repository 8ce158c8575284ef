// Package same checks that small projects using real frameworks produce the same results through rc
// as they do locally. It contains only tests; run them with ./scripts/test --frameworks.
//
// A scenario is a testdata directory containing steps.sh. In that script, "run COMMAND" is a job
// and "here COMMAND" always runs locally. Each scenario runs twice in a new repository: once
// without rc, and once after rc init, using a host that shares no files with the client.
//
// Both runs must produce the same facts: the output lines that begin with "= ", and the list of
// failed commands. Start with differences_test.go, which lists the known exceptions.
package same
