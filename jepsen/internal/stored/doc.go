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
// The archive for commit e8ce90ec is used only to test that rcd recognizes that commit's data
// format. The flag -stored.first writes it. first_format_test.go also tests scripts/migrate, with
// the real programs of that commit.
//
// Start with stored_test.go. write_test.go defines the basic contents of an archive, and other
// files add the data for later feature levels:
//
//   - Level 3: jobs that require this level (unfinished_test.go).
//   - Level 4: jobs and services that require this level (pipeline_test.go).
//   - Level 5: groups, hard limits, served results and the journal (team_test.go).
//   - Level 6: environments and fetch records (project_test.go).
//   - Level 7: issuers, people and their saved logins (sign_in_test.go), and a project's .rc
//     directory (mirror_test.go).
//   - Level 8: volumes and their records (volume_test.go), and the second format of .rc/mirror
//     (mirror_test.go).
//   - Level 9: the volume records and fetch records on the user's machine (checkout_test.go).
//   - Level 10: fetch records inside a checkout, and a downloaded checkpoint (checkpoint_test.go).
//   - Level 11: divided GPUs, revoked names and unfetched results (separation_test.go).
//
// relocate_test.go adapts all records to the path at which a test has unpacked them.
package stored
