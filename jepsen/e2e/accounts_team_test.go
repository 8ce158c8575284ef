package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"rcd/docs"
)

func TestATeamSharesACacheAsTheGuideSays(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("setfacl"); err != nil {
		t.Skip(err)
	}
	page, err := os.ReadFile("../../docs/operate/security.md")
	if err != nil {
		t.Fatal(err)
	}
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	ann, bob, eve := c.colleague("ann"), c.colleague("bob"), c.colleague("eve")
	ann.wants("rc run -n -- id -un", "rc-ann")
	bob.wants("rc run -n -- id -un", "rc-bob")
	for _, section := range docs.Sections(string(page)) {
		for _, step := range section.Steps {
			if section.Title == "Share a Hugging Face cache or team directory" && !step.Sentence {
				c.onHost(c.Agent, strings.ReplaceAll(step.Text, "/data/", "/tmp/"))
			}
		}
	}
	// As a cache does: directories, a lock that each user opens for writing, and a download that is renamed.
	const download = `rc run -n -- sh -ec 'mkdir -p /tmp/lab/models/m; cd /tmp/lab/models/m; : >> lock; id -un > part; mv part $(id -un); cat rc-*'`
	ann.wants(download, "rc-ann")
	bob.wants(download, "rc-ann\nrc-bob")
	ann.wants(download, "rc-ann\nrc-bob")
	eve.fails(download, "Permission denied")
}
