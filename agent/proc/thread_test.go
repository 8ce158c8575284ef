package proc

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
)

// threadTries is enough for the scheduler to choose the main thread, if it can.
const threadTries = 200

func TestAnOwnThreadIsNeverTheMainThreadAndEnds(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var used []int
	for range threadTries {
		OnOwnThread(func() { used = append(used, unix.Gettid()) })
	}
	for _, thread := range used {
		if thread == os.Getpid() {
			t.Fatal("the function ran on the main thread")
		}
		await.True(t, "the end of the thread", func() bool {
			_, err := os.Stat("/proc/self/task/" + strconv.Itoa(thread))
			return err != nil
		})
	}
}

func TestNoThreadKeepsTheIdentityOfAUser(t *testing.T) {
	u := &User{UID: 54321, GID: 54321, Groups: []uint32{54321}}
	for range threadTries {
		// Without root the change fails, which must leave nothing behind either.
		if err := u.Do(func() error { return nil }); err != nil && os.Geteuid() == 0 {
			t.Fatal(err)
		}
	}
	await.True(t, "no thread with the identity of the user", func() bool {
		paths, _ := filepath.Glob("/proc/self/task/*/status")
		for _, path := range paths {
			text, _ := os.ReadFile(path) // the thread may have ended
			for line := range strings.Lines(string(text)) {
				name, value, _ := strings.Cut(line, ":")
				if (name == "Uid" || name == "Gid" || name == "Groups") && strings.Contains(value, "54321") {
					return false
				}
			}
		}
		return len(paths) > 0
	})
}
