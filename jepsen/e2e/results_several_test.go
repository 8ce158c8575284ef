package e2e

import (
	"strings"
	"testing"
)

func TestOneFetchDownloadsEverythingThatIsUnfetched(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	const sweep = "--each n=1,2,3 sh -c 'echo {n} >score'"
	forget := func(keep, id string) {
		c.MustRC("settings", "max_finished", keep)
		c.Eventually(id+" to leave the history", func() error {
			_, err := u.try("! rc describe " + id)
			return err
		})
		c.MustRC("settings", "max_finished", "1000")
	}
	array := u.finished(sweep)
	forget("1", "j-"+strings.TrimPrefix(array, "a-"))
	u.wants("rc fetch "+array+" >&2; cat "+array+"/*/score", "1\n2\n3")
	u.awaitUnfetched("")

	array = u.finished(sweep)
	forget("2", "j-"+strings.TrimPrefix(array, "a-"))
	first, second := u.finished("sh -c 'echo 1 >one'"), u.finished("sh -c 'echo 2 >two'")
	u.says(3, "rc fetch j-999 "+first, `could not fetch j-999`)
	u.wants("cat one", "1")
	c.Eventually("the list to be complete", func() error {
		_, err := u.try("[ $(rc files --unfetched -o name | wc -l) = 4 ] && rc files --unfetched -o name | grep -x " + second)
		return err
	})
	u.wants("rc fetch $(rc files --unfetched -o name) >&2; cat "+array+"/*/score two; test ! -e score", "1\n2\n3\n2")
	u.awaitUnfetched("")
}
