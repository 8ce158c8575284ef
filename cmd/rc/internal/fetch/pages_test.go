package fetch

import (
	"context"
	"errors"
	"path"
	"testing"

	"rcd/filecopy"
)

func TestAnInterruptedFetchReusesOnlyFinalFilesFromPages(t *testing.T) {
	for ended, want := range map[bool]string{true: "out/map:one", false: "out/map:two"} {
		p := newMirror(t)
		r := p.start(1, "out/map", "two")
		r.fetch(func(first *transfer) {
			first.ended, first.copy = ended, func(_ context.Context, wanted []*result) {
				staged := pagedPath(first.stage.Name, wanted[0])
				must(t, first.to.root.Mkdir(path.Dir(staged), 0o700))
				must(t, filecopy.CreateFile(first.to.root, staged, []byte("one"), wanted[0].Mode, wanted[0].Modified))
				first.failed = errors.New("cut off")
			}
		})
		r.fetch(func(next *transfer) {
			download := next.copy
			next.Progress = func(filecopy.Progress) {}
			next.copy = func(ctx context.Context, wanted []*result) {
				must(t, next.pullPages(ctx, wanted))
				download(ctx, wanted)
			}
		})
		p.has(want)
	}
}
