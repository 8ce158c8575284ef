// Package stored checks that the current binaries can open data written by earlier versions: the
// data directories of three controllers and an agent, a backup, and a user's home directory.
//
// testdata contains an archive for each commit in scripts/released and scripts/compat-base. Each
// archive holds the files that version wrote, and shown.json records what it reported about them.
// To add an archive, run this on a machine that permits user namespaces:
//
//	go test ./jepsen/internal/stored -stored.write COMMIT
//
// Never regenerate an archive to make a test pass: users cannot regenerate their data. The secrets
// in the archives belong to no real cluster.
//
// The archive of e8ce90ec is only for the test that rcd recognises its format; -stored.first writes it.
// first_format_test.go also tests scripts/migrate, with the real programs of that commit.
//
// Start with stored_test.go. write_test.go defines what the data contains, unfinished_test.go the jobs
// that need feature level 3, pipeline_test.go the jobs and services that need level 4, team_test.go
// the groups, hard limits, served results and journal of level 5, and project_test.go the environments
// and records of fetches of level 6. For level 7, sign_in_test.go adds issuers, people and their saved
// logins, and mirror_test.go a project's .rc directory. For level 8, volume_test.go adds volumes and
// their records, and mirror_test.go the second format of .rc/mirror. For level 9, checkout_test.go
// adds the volume records and fetch records on the user's machine. relocate_test.go adapts all
// records to the path at which a test has unpacked them.
package stored
