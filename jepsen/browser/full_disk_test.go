package browser

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"rcd/docs"
	"rcd/jepsen/e2e"
)

// person has a machine with rc and a token.
type person struct {
	*testing.T
	dir string
	env []string
}

func newPerson(t *testing.T, c *e2e.Cluster, programs e2e.Binaries, role, name string) (p person, token string) {
	token = strings.TrimSpace(c.MustRC("token", "create", "--role", role, "--name", name, "--secret"))
	dir := t.TempDir()
	return person{t, dir, append(c.Env(token), "HOME="+t.TempDir(), "USER="+name, "PATH="+filepath.Dir(programs.RC)+":"+os.Getenv("PATH"))}, token
}

// pastes runs commands in a shell, and returns all that they print.
func (p person) pastes(script string) string {
	p.Helper()
	cmd := exec.CommandContext(p.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = p.dir, p.env
	out, err := cmd.CombinedOutput()
	p.Logf("$ %s\n%s", script, out)
	if err != nil {
		p.Fatal(err)
	}
	return string(out)
}

// guideBlocks returns the code blocks of a section of the manual.
func guideBlocks(t *testing.T, name, title string) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range docs.Sections(string(page)) {
		for _, step := range section.Steps {
			if section.Title == title && !step.Sentence {
				blocks = append(blocks, strings.TrimSpace(step.Text))
			}
		}
	}
	return blocks
}

func TestAnOperatorSavesAndDeletesTheResultsOfARevokedUser(t *testing.T) {
	findBrowser(t)
	t.Parallel()
	programs, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 64}})
	c.UsePrivateAccounts("true")
	c.WaitHosts()
	ann, _ := newPerson(t, c, programs, "client", "ann")
	bob, _ := newPerson(t, c, programs, "client", "bob")
	dana, token := newPerson(t, c, programs, "admin", "dana")
	guide := guideBlocks(t, "operate/security.md", "Remove a user")

	// Ann's model leaves less space than Bob's takes, so both are paused.
	bob.pastes(`echo code >train.py; rc wait $(rc run --detach --sync . -- sh -c 'head -c 12000000 /dev/zero >small.pt')`)
	ann.pastes(`echo code >train.py; rc wait $(rc run --detach --sync . -- sh -c '
		head -c $(($(stat -f -c "%a * %S" .) - 9000000)) /dev/urandom >model.pt; cksum <model.pt >sum')`)
	if out := dana.pastes(guide[0]); !strings.Contains(out, "rc files --unfetched --user ann") {
		t.Error("the revocation does not mention her results")
	}
	bob.pastes("rc run --detach --sync . -- true >job")
	waiting := strings.TrimSpace(bob.pastes("cat job"))
	c.Eventually("the pause", func() error {
		if why := strings.Join(strings.Fields(c.MustRC("why", waiting)), " "); !strings.Contains(why, "ann's unfetched results fill the disk of box") {
			return errors.New(why)
		}
		return nil
	})
	bob.pastes(regexp.MustCompile(`rc\s+files[^;]*?--user\s+\w+`).FindString(strings.Join(strings.Fields(bob.pastes("rc why "+waiting)), " ")))
	dana.pastes("rc why " + waiting + "; rc describe box")

	b := open(t, c.Leader().URL)
	b.do(chromedp.Navigate(b.origin), chromedp.SendKeys(`input[name="token"]`, token), chromedp.Click(`main button`))
	const alert = `.alert:has(a[href="/storage#unfetched"])`
	b.waits("the alert", alert, "ann's unfetched results fill the disk of box")
	dana.pastes(b.text(alert + " code"))
	b.readable("full-disk-overview")
	b.click(alert + " a")
	const largest = "#unfetched tbody tr:first-child"
	b.waitsFor("her results", `/^ann .* MB paused/.test(document.querySelector("`+largest+`")?.textContent)`)
	b.readable("full-disk-storage")
	list, remove := b.text(largest+" .command:first-child code"), b.text(largest+" .command:last-child code")
	if list != guide[1] || remove != guide[2] {
		t.Errorf("the page has %q and %q, but the guide has %q", list, remove, guide[1:3])
	}

	save := regexp.MustCompile(`sudo .*`).FindString(dana.pastes(list))
	const inEmptyDirectory = `sudo() { "$@"; }; mkdir -p /dev/shm/saved; cd /dev/shm/saved; ` // the test is root
	c.OnHost(c.Agent, inEmptyDirectory+save)
	dana.pastes(remove + " --yes") // she has no terminal for the question
	if got := c.OnHost(c.Agent, inEmptyDirectory+`for dir in *; do test "$(cksum <$dir/model.pt)" = "$(cat $dir/sum)" && echo intact; done`); got != "intact" {
		t.Errorf("the saved models are %q, want one that is intact", got)
	}
	bob.pastes("rc wait " + waiting)
	b.waitsFor("the page without her results", `/^bob .* MB(?! paused)/.test(document.querySelector("`+largest+`")?.textContent)`)
}
