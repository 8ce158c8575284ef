package workdir

import "testing"

func TestOnlyTheUnchangedFilesOfACrashedServiceAreReplaceable(t *testing.T) {
	for how, remove := range map[string]func(*host){"age": (*host).expire, "pressure": func(h *host) { h.squeeze(0) }} {
		t.Run(how, func(t *testing.T) {
			h := newHost(t, 100)
			h.train(4, 1)
			for job := uint64(1); job <= 3; job++ {
				h.updateOrigin(job, func(o *origin) { o.Serves = true })
			}
			for _, job := range []uint64{1, 2, 4} { // 3 has ended normally, and 4 is no service
				h.Crashed(t.Context(), h.dir(job), job)
			}
			h.write(2, "notebook", 1)
			h.wantUnfetched("2:ann:2 3:ann:1 4:ann:1")
			remove(h)
			h.want("j-2 j-3 j-4")
		})
	}
}
