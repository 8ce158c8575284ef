package e2e

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"rcd/docs"
)

// asRootOnHost defines sudo -u, which the test machine may lack, and enters a scratch directory that
// only the host sees.
const asRootOnHost = `sudo() { account=$2; shift 2; runuser -u "$account" -- "$@"; }; mkdir -p /tmp/homes/saved; cd /tmp/homes/saved; `

// volumeStep returns the first code block of a section of the operator's volume guide.
func volumeStep(t *testing.T, title string) string {
	t.Helper()
	return codeBlocks(t, "docs/operate/volumes.md", title)[0]
}

// codeBlocks returns the code blocks of a section of a page. There is at least one.
func codeBlocks(t *testing.T, name, title string) (blocks []string) {
	t.Helper()
	for _, section := range docs.Sections(page(t, name)) {
		for _, step := range section.Steps {
			if section.Title == title && !step.Sentence {
				blocks = append(blocks, strings.TrimSpace(step.Text))
			}
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no code block in a section %q", name, title)
	}
	return blocks
}

func TestVolumesAreNamedAndSavedBeforeAHostOrUserLeaves(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	box, ann, bob := c.Hosts[0], c.inProject("ann"), c.inProject("bob")
	ann.must("rc volume add out --on box --outputs; rc run sh -c 'echo weights >out/best.pt'")
	location := ann.must("rc volume list --all -o name")
	warns := func(code int, want []string, args ...string) string {
		t.Helper()
		_, text, got := c.exitOf("", args...)
		t.Logf("$ rc %s\n%s", strings.Join(args, " "), text)
		for _, part := range want {
			if got != code || !strings.Contains(text, part) {
				t.Fatalf("exit code %d; want %d and %q", got, code, part)
			}
		}
		return text
	}
	listed, save := "ann's "+location+" (8 B)", volumeStep(t, "Save a user's volumes")

	warns(2, []string{listed, save, "add --yes"}, "retire", "--host", "box")
	warns(0, []string{listed, "wait until you undrain", "rc volume move HOST"}, "drain", "box")
	c.onHost(box, asRootOnHost+save)

	t.Log("the host is reinstalled while it is drained")
	c.onHost(box, "userdel --force --remove rc-ann") // it also sees the jobs of other tests, which have the same ID
	ann.must("touch README.md; rc cp README.md box:")
	c.onHost(box, asRootOnHost+volumeStep(t, "Restore volumes"))
	ann.says(0, "rm out/best.pt; rc volume add out --on box", "already exists")
	c.MustRC("undrain", "box")
	ann.says(0, "rc run --ignore-changes sh -c 'cp out/best.pt out/copy.pt' && cat out/copy.pt", "weights")

	t.Log("the owner moves a volume off a drained host")
	c.MustRC("drain", "box")
	ann.says(0, "rc volume move far --yes && rc run cat out/best.pt", "weights")
	c.MustRC("undrain", "box")

	t.Log("the owner leaves, and a colleague takes over")
	far := c.Hosts[1]
	location = strings.Replace(location, "box:", "far:", 1)
	text := warns(0, []string{"ann's " + location + " (16 B)", "retired", "repeat for", "before you delete any Unix account"}, "token", "revoke", "ann")
	saved := c.onHost(far, asRootOnHost+regexp.MustCompile(`sudo .*`).FindString(text)+"; cd rc-volumes/ann/*; tar -czf - out | base64 -w0")
	bob.must("echo " + saved + " | base64 -d | tar -xzf -")
	bob.says(0, volumeStep(t, "Hand a volume over to another user")+" && rc run cat out/best.pt", "weights")

	t.Log("an unreachable host cannot list its volumes")
	far.End(syscall.SIGTERM)
	recorded := []string{"volumes on host far are unknown", "ann's " + location + " (size unknown, used by j-"}
	warns(2, recorded, "retire", "--host", "far")
	c.MustRC("token", "create", "--role", "agent", "--name", "far", "--secret")
	warns(0, recorded, "token", "revoke", "far")
	c.UntilRC("retire", "--host", "far", "--yes")
}
