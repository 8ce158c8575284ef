package setupenv

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestABuildOmitsTheLineForEachPackage(t *testing.T) {
	const omitted = ` + six==1.17.0
 - app==0.1 (from file:///app)
Downloading numpy (15.9MiB)
 Downloaded numpy
Collecting six (from -r requirements.txt (line 1))
  Downloading six-1.17.0-py2.py3-none-any.whl.metadata (1.7 kB)
Using cached six-1.17.0-py2.py3-none-any.whl (11 kB)
   ━━━━━━━━━━━━━━━━━━━━ 16.6/16.6 MB 90.1 MB/s  0:00:00
Requirement already satisfied: idna in ./lib (3.10)
  - Installing six (1.17.0)
  + anyio                          4.15.1  pyh5ded981_1          conda-forge     176kB
Pinned packages:

  - idna==3.20

Linking keyutils-1.6.3-h7cc23a3_1
    jq-1.8.2                   |       h280c20c_1         310 KB  conda-forge
  jq                 conda-forge/linux-64::jq-1.8.2-h280c20c_1 
`
	const kept = "Installed 2 packages in 5ms\nSuccessfully installed six-1.17.0\n  - numpy=9\nsix==1.17.0\n+ make\n" +
		"  Downloading bar-1.0.tar.gz (1 kB)\n  Installing build dependencies: started\n  error: subprocess-exited-with-error\n" +
		"Downloading the model from the hub\n 10%\r 20%\nCollecting foo\n  error: subprocess-exited-with-error\nno newline"
	var log strings.Builder
	b := newBrief(&log)
	for _, c := range []byte(omitted + kept) {
		_, _ = b.Write([]byte{c})
	}
	b.close()
	if log.String() != kept {
		t.Errorf("got\n%s\nwant\n%s", &log, kept)
	}
}

func TestALongBuildShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		b := newBrief(&log)
		defer b.close()
		for text, want := range map[string]string{"Downloading a (1MiB)\nDownloading torch (2GiB)\n": "Downloading torch (2GiB)\n", "Solving: ": "Solving: "} {
			_, _ = io.WriteString(b, text)
			time.Sleep(2 * progressEvery)
			synctest.Wait()
			if log.String() != want {
				t.Errorf("got %q, want %q", &log, want)
			}
			_, _ = io.WriteString(b, "done\n")
			log.Reset()
		}
	})
}
