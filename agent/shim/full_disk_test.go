package shim

import "testing"

func TestAnExceededQuotaIsNotBlamedOnTheGPU(t *testing.T) {
	const quota, muchOutput = "echo 'OSError: [Errno 122] Disk quota exceeded' >&2; ", "head -c 200000 /dev/zero >&2; "
	for script, want := range map[string]string{
		muchOutput + quota + "exit 1": reasonQuota,
		quota + muchOutput + "exit 1": "",
		quota + "exit 0":              "",
		"exit 1":                      "",
	} {
		if r := await(t, start(t, job(t, script))); r.Reason != want || r.DiskFull != (want != "") {
			t.Errorf("%s: got %+v, want the reason %q", script, r, want)
		}
	}
}
