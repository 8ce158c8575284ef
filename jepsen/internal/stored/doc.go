// Package stored tests that the current programs open what earlier ones have stored: the data directories
// of three controllers and an agent, a backup and a login.
//
// testdata has an archive for each commit in scripts/released and scripts/compat-base. It contains the files
// that the programs of this commit have written, and in shown.json what they have shown about them. To add
// one, on a machine that permits user namespaces:
//
//	go test ./jepsen/internal/stored -stored.write COMMIT
//
// An archive must never be written again to make a test pass, because users cannot do that with their data.
// Its secrets belong to no real cluster.
//
// The archive of e8ce90ec is only for the test that rcd recognises its format; -stored.first writes it.
// first_format_test.go also tests scripts/migrate, with the real programs of that commit.
//
// Start with stored_test.go. write_test.go defines what the data contains, unfinished_test.go the jobs
// that need feature level 3, pipeline_test.go the jobs and services that need level 4, team_test.go
// the groups, hard limits, served results and journal of level 5, and project_test.go the environments
// and records of fetches of level 6. For level 7, sign_in_test.go adds issuers, people and their saved
// logins, and mirror_test.go a project's .rc directory.
package stored
