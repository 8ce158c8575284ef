package runner

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/testing/await"
)

func TestSrunReceivesTheSignalAndSendsItsOutputWithoutTheToken(t *testing.T) {
	var stdout, stderr strings.Builder
	path := filepath.Join(t.TempDir(), "socket")
	socket, err := listenBatch(path, &stdout, &stderr, nil)
	if err != nil {
		t.Fatal(err)
	}
	link := (&Process{Environ: []string{batchSocketEnv + "=" + path}}).dialBatch(t.Context())
	await.True(t, "the signal", func() bool {
		socket.signal(syscall.SIGUSR2)
		return len(link.signals()) > 0
	})
	token := jobtoken.Token{Job: 1, Secret: strings.Repeat("A", 26)}.Text()
	link.log(false, []byte(token[:10]))
	link.log(true, []byte("error"))
	link.log(false, []byte(token[10:]))
	link.close()
	socket.close()
	if sig := <-link.signals(); sig != syscall.SIGUSR2 || stdout.String() != jobtoken.Masked(token) || stderr.String() != "error" {
		t.Errorf("signal %v, stdout %q, stderr %q", sig, &stdout, &stderr)
	}
}
