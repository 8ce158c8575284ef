package workdir

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

// ranFor runs a script as a job of ann, whose lease has the job's number.
func (h *host) ranFor(number uint64, script string) Job {
	h.t.Helper()
	j := h.submit(number, "touch main.py")
	j.Ref = model.JobRef{Job: number, Lease: number}
	h.Describe(j, "ann", nil, "")
	h.shell(j, script)
	return j
}

func listingOf(number uint64) wire.DirectoryQuery {
	return wire.DirectoryQuery{Directory: number, Owner: "ann", Lease: number, List: true, Small: true}
}

func (h *host) page(room int64, queries ...wire.DirectoryQuery) []wire.DirectoryFiles {
	return slices.Collect(h.ReadPage(h.t.Context(), wire.PageOrder{Directories: queries, Room: room}, "box", time.Hour))
}

// wantAnswer compares an answer with "PATHS; PATH=CONTENTS ...".
func (h *host) wantAnswer(got wire.DirectoryFiles, want string) {
	h.t.Helper()
	var listed, read []string
	if got.Found.Listing != nil {
		_, err := resultlist.Read(bytes.NewReader(got.Found.Listing), func(e bundle.Entry) { listed = append(listed, string(e.Path)) })
		h.must(err)
	}
	for _, f := range got.Found.Files {
		read = append(read, fmt.Sprintf("%s=%.9s", f.Path, bytes.TrimRight(f.Data, "\n\x00")))
	}
	if text := strings.Join(listed, " ") + "; " + strings.Join(read, " "); text != want || got.Found.Deleted != "" {
		h.t.Errorf("the answer is %.200q with the deletion %q, want %q", text, got.Found.Deleted, want)
	}
}

// filesOf names files as they are now. It follows links, as a client must not expect the host to.
func (h *host) filesOf(j Job, names ...string) wire.DirectoryQuery {
	h.t.Helper()
	q := wire.DirectoryQuery{Directory: j.Number, Owner: "ann", Lease: j.Number}
	for _, name := range names {
		info, err := os.Stat(h.Path(j) + "/" + name)
		h.must(err)
		q.Files = append(q.Files, wire.ListedFile{Path: []byte(name), Size: info.Size(), Modified: info.ModTime().UnixNano()})
	}
	return q
}

func TestAPageListsResultsWithTheirSmallFiles(t *testing.T) {
	h := newHost(t, 1000)
	j := h.ranFor(1, "mkdir out; echo 1 >out/loss; truncate -s 40K a b; touch empty")
	listOnly := listingOf(1)
	listOnly.Small = false
	page := h.page(wire.MaxPageBytes, listingOf(1), listOnly, h.filesOf(j, "b"))
	h.wantAnswer(page[0], "a b empty out out/loss; a= empty= out/loss=1")
	h.wantAnswer(page[1], "a b empty out out/loss; ")
	h.wantAnswer(page[2], "; b=")
}

func TestAPageReadsOnlyRegularFilesInTheDirectory(t *testing.T) {
	h := newHost(t, 1000)
	h.ranFor(2, "echo other >secret")
	j := h.ranFor(1, "echo 1 >loss; mkdir dir; mkfifo pipe; ln -s ../j-2/secret link; ln -s ../j-2 up")
	page := h.page(wire.MaxPageBytes, listingOf(1), h.filesOf(j, "link", "up/secret", "../j-2/secret", "dir/../../j-2/secret", "pipe", "dir", "loss"))
	h.wantAnswer(page[0], "dir link loss up; loss=1")
	h.wantAnswer(page[1], "; loss=1")
}

func TestAPageOmitsFilesThatChangedAfterTheListing(t *testing.T) {
	h := newHost(t, 1000)
	j := h.ranFor(1, "for f in grown rewritten gone same; do echo 1 >$f; done; touch -d 2001-01-01 *")
	q := h.filesOf(j, "grown", "rewritten", "gone", "same")
	h.shell(j, "echo 2 >>grown; touch -r same grown; echo 2 >rewritten; rm gone")
	h.wantAnswer(h.page(0, q)[0], "; same=1")
}

// answerDespite answers q, and calls change once, after the first file has been read.
func (h *host) answerDespite(q wire.DirectoryQuery, change func()) wire.DirectoryFiles {
	change = sync.OnceFunc(change)
	p := &page{dirs: h.Dirs, cluster: "c", readAt: func(parent int, name string, buf []byte, offset int64) error {
		defer change()
		return readAt(parent, name, buf, offset)
	}}
	return p.answer(h.t.Context(), q)
}

func TestAPageOmitsAFileThatChangesDuringTheRead(t *testing.T) {
	h := newHost(t, 1000)
	j := h.ranFor(1, "echo 1 >rewritten; echo 1 >same; touch -d 2001-01-01 *")
	h.wantAnswer(h.answerDespite(h.filesOf(j, "rewritten", "same"), func() { h.shell(j, "echo 2 >rewritten") }), "; same=1")
}

func TestAPageOmitsADirectoryThatIsSetAsideDuringTheRead(t *testing.T) {
	h := newHost(t, 1000)
	j := h.ranFor(1, "echo ann >a; echo ann >b; touch -d 2001-01-01 *")
	h.wantAnswer(h.answerDespite(h.filesOf(j, "a", "b"), func() {
		h.must(h.setAside(h.Path(j)))
		h.submit(1, "echo bob >b; touch -d 2001-01-01 b")
		h.Describe(j, "bob", nil, "")
	}), "; ")
}

func TestAPageReadsOnlyTheDirectoryOfTheOwnersAttempt(t *testing.T) {
	h := newHost(t, 1000)
	j := h.ranFor(1, "echo 1 >loss")
	otherOwner, otherAttempt := listingOf(1), listingOf(1)
	otherOwner.Owner, otherAttempt.Lease = "bob", 2
	for _, answer := range h.page(wire.MaxPageBytes, otherOwner, otherAttempt, listingOf(9)) {
		h.wantAnswer(answer, "; ")
	}
	h.updateOrigin(1, func(o *origin) {
		if o.Cluster != "" {
			o.Cluster = "another"
		}
	})
	h.wantAnswer(h.page(wire.MaxPageBytes, listingOf(1))[0], "; ")
	h.must(os.Remove(originFile(h.Path(j))))
	h.wantAnswer(h.page(wire.MaxPageBytes, listingOf(1))[0], "; ")
}

func TestAPageReadsAsTheUserOfTheJob(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	h := newHost(t, 1000)
	for _, dir := range []string{filepath.Dir(h.base), h.base} {
		h.must(os.Chmod(dir, 0o755))
	}
	j := Job{Cluster: "c", Number: 1, User: &unpack.Owner{UID: 12345, GID: 23456}, Ref: model.JobRef{Job: 1, Lease: 1}}
	h.must(h.Create(t.Context(), j))
	h.must(h.RecordCopied(t.Context(), j))
	h.Describe(j, "ann", nil, "")
	h.shell(j, "echo 1 >loss; echo root >secret; chmod 644 loss; chmod 600 secret")
	page := h.page(wire.MaxPageBytes, listingOf(1), h.filesOf(j, "secret"))
	h.wantAnswer(page[0], "loss secret; loss=1")
	h.wantAnswer(page[1], "; ")

	h.shell(j, "mkdir -m 700 private")
	h.wantAnswer(h.page(wire.MaxPageBytes, listingOf(1))[0], "; ") // a partial listing would hide results
}

func TestADirectoryIsNotDeletedWhileAPageReadsIt(t *testing.T) {
	h := newHost(t, 1000)
	j := h.ranFor(1, "echo 1 >loss")
	h.ranFor(2, "echo 2 >loss")
	order := wire.DeleteOrder{Directory: 1, Owner: "ann"}
	_, unpin, _ := (&page{dirs: h.Dirs, cluster: "c"}).pin(listingOf(1))
	if state, _ := h.Delete(t.Context(), order); state != wire.DeletionInUse {
		t.Errorf("the deletion during a read is %s", state)
	}
	unpin()
	h.wantAnswer(h.page(wire.MaxPageBytes, listingOf(1))[0], "loss; loss=1")
	if state, _ := h.Delete(t.Context(), order); state != wire.DeletionDone {
		t.Fatalf("the deletion after a read is %s", state)
	}

	page := h.page(wire.MaxPageBytes, listingOf(1), listingOf(2))
	if want, _ := h.Deleted(j, "box", true); page[0].Found.Deleted != want.Message {
		t.Errorf("the page says %q, and a copy %q", page[0].Found.Deleted, want.Message)
	}
	h.wantAnswer(page[1], "loss; loss=2")

	h.ranFor(1, "true") // the number recurs, so the tombstone is out of date
	other := listingOf(1)
	other.Lease = 7
	h.wantAnswer(h.page(wire.MaxPageBytes, other)[0], "; ")
}

func TestAPageStaysWithinItsRoom(t *testing.T) {
	h := newHost(t, 1000)
	h.ranFor(1, "truncate -s 600 a")
	h.ranFor(2, "echo 2 >b")
	page := h.page(1000, listingOf(1), listingOf(2))
	h.wantAnswer(page[0], "a; ") // half of the room is for listings
	h.wantAnswer(page[1], "b; b=2")

	page = h.page(int64(len(page[0].Found.Listing)), listingOf(1), listingOf(2))
	h.wantAnswer(page[1], "; ")
	if page[0].Full || !page[1].Full {
		t.Errorf("full: %t and %t, want only the second", page[0].Full, page[1].Full)
	}

	h.ranFor(3, fmt.Sprintf("seq -f %%0200g %d | xargs touch", wire.MaxPageListing/200))
	long := h.page(wire.MaxPageBytes, listingOf(3))[0]
	h.wantAnswer(long, "; ")
	if long.Full {
		t.Error("the client would ask again for a listing that no page can have")
	}
}
