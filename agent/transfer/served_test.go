package transfer

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// fleet is the hosts a, b and c, and a controller between them. All their directories are those of j-1.
type fleet struct {
	*fakeHost
	t        *testing.T
	hosts    map[string]*Manager
	user     *unpack.Owner // of the next start
	received int           // bytes of data
	onData   func() error  // before each record with data
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, hosts: map[string]*Manager{}, onData: func() error { return nil }}
	for _, name := range []string{"a", "b", "c"} {
		f.hosts[name], f.fakeHost = newManager(t)
		f.hosts[name].host = f
	}
	return f
}

func (f *fleet) Dial() (Controllers, error) { return f, nil }

func (*fakeHost) ReadServed(context.Context, string, wire.ServedRead, io.Writer) error {
	return client.ErrUnreachable
}

func (f *fleet) ReadServed(ctx context.Context, _ string, read wire.ServedRead, out io.Writer) error {
	near, far := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { f.hosts[read.Part.Host].Serve(ctx, far, read) })
	_, _, err := relay.Receive(ctx, near, read.From, relay.SinkFunc(func(_ context.Context, record relay.Record) error {
		data, ok := record.(relay.Data)
		if !ok {
			return nil
		}
		if read.Version != "" {
			if err := f.onData(); err != nil {
				return err
			}
			f.received += len(data.Bytes)
		}
		_, err := out.Write(data.Bytes)
		return err
	}))
	if refusal, ok := errors.AsType[*wire.StreamError](err); ok {
		return &client.APIError{Code: refusal.Code, Message: refusal.Message}
	}
	return err
}

func (f *fleet) job() workdir.Job { return workdir.Job{Cluster: cluster, Number: 1, User: f.user} }

func (f *fleet) prepare(ctx context.Context, host string, lease uint64, layers ...model.Layer) error {
	f.layers = layers
	start := &wire.StartJob{Workdir: &wire.DirectoryOrder{Number: 1, Layers: true}}
	start.Job = 1
	b := workdir.Bundle{Job: f.job(), Host: host, Lease: lease, Replace: true}
	b.KeepsAll = true
	_, err := f.hosts[host].Prepare(ctx, start, b)
	return err
}

// run starts an attempt with a script, and checks the words that it prints.
func (f *fleet) run(host string, lease uint64, script, want string, layers ...model.Layer) {
	f.t.Helper()
	if err := f.prepare(f.t.Context(), host, lease, layers...); err != nil {
		f.t.Fatal(err)
	}
	f.shell(host, script, want)
}

func (f *fleet) shell(host, script, want string) {
	f.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = f.hosts[host].files.Path(f.job())
	if out, err := cmd.CombinedOutput(); err != nil || strings.Join(strings.Fields(string(out)), " ") != want {
		f.t.Errorf("%s on %s: %q, %v; want %q", script, host, out, err, want)
	}
}

// after calls do once, when that many bytes have arrived.
func (f *fleet) after(bytes int, do func() error) {
	f.onData = func() error {
		if f.received < bytes {
			return nil
		}
		f.onData = func() error { return nil }
		return do()
	}
}

func (f *fleet) wantFault(cause model.Unsaved, part model.LayerPart) {
	f.t.Helper()
	err := f.prepare(f.t.Context(), "b", 9, ownLayer(part))
	if fault, _ := errors.AsType[FaultError](err); fault.FetchFault != (model.FetchFault{Job: 1, Lease: part.Lease, Cause: cause}) {
		f.t.Errorf("%v, want the fault %v", err, cause)
	}
}

func servedBy(host string, lease uint64) model.LayerPart {
	return model.LayerPart{Job: "j-1", Directory: 1, Host: host, Lease: lease}
}

func ownLayer(parts ...model.LayerPart) model.Layer {
	return model.Layer{Source: "j-1", Own: true, Parts: parts}
}

const (
	writeModel = "seq 900000 > model; "
	checkModel = "seq 900000 | cmp - model; "
	modelSize  = 6188895
)

func TestServedRanksMergeLikeBundlesAndSendEachFileOnce(t *testing.T) {
	f := newFleet(t)
	f.run("a", 1, writeModel+"mkdir d; echo 1 | tee d/x > z; touch empty; chmod 440 model; touch -d @5 model; ln -s /etc/passwd link", "")
	f.run("b", 2, "echo b > z", "", ownLayer(servedBy("a", 1)))
	f.run("c", 3, "echo c > d/x", "", ownLayer(servedBy("a", 1)))
	both := ownLayer(servedBy("b", 2), servedBy("c", 3))
	const show, want = checkModel + "cat d/x z empty; readlink link; stat -c '%a %Y %h' model; echo later > z", "c b /etc/passwd 440 5 1"
	f.received = 0
	f.run("b", 4, show, want, both)
	f.run("c", 5, show, want, both) // b has replaced that directory
	if f.received > modelSize+10 {
		t.Errorf("%d bytes were sent, want the model once", f.received)
	}
}

func TestALayerTakesOnlyItsPartAndItsPaths(t *testing.T) {
	f := newFleet(t)
	f.run("a", 1, "mkdir out; echo 1 | tee out/score out/model > rest", "")
	paths := servedBy("a", 1)
	paths.Results = []string{"out"}
	rest := paths
	rest.Part = model.PartRest
	narrowed := model.Layer{Source: "j-1", Path: "from/j-1", Only: []string{"out/score"}, Parts: []model.LayerPart{paths}}
	nothing := model.Layer{Source: "j-1", Only: []string{"none"}, Parts: []model.LayerPart{paths}}
	for _, host := range []string{"b", "a"} {
		f.run(host, 2, "find * -type f", "from/j-1/out/score rest", narrowed, nothing, ownLayer(rest))
	}
}

func TestAPreemptedFetchContinuesAndItsFilesExpire(t *testing.T) {
	f := newFleet(t)
	f.run("a", 1, writeModel, "")
	for _, host := range []string{"c", "b"} {
		ctx, preempt := context.WithCancel(t.Context())
		f.received = 0
		f.after(modelSize/2, func() error {
			if got := f.hosts[host].Progress(1); got != (wire.Fetch{From: "a", Bytes: int64(f.received), Total: modelSize}) {
				t.Errorf("the progress after %d bytes is %+v", f.received, got)
			}
			preempt()
			return ctx.Err()
		})
		if err := f.prepare(ctx, host, 2, ownLayer(servedBy("a", 1))); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		f.hosts[host].files.Sweep(t.Context(), time.Time{})
	}
	f.run("b", 3, checkModel+"ls ..", "j-1", ownLayer(servedBy("a", 1)))
	if f.received != modelSize {
		t.Errorf("%d bytes were sent, want %d", f.received, modelSize)
	}
	files := f.hosts["c"].files
	stage := filepath.Join(files.Roots()[0], "fetch-j-1")
	if err := os.Chtimes(stage, time.Time{}, time.Now().AddDate(0, 0, -8)); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(files.DataDir, "ages.json")); err != nil { // so the next agent believes that time
		t.Fatal(err)
	}
	files, err := workdir.Open(t.Context(), files.Config)
	if err != nil {
		t.Fatal(err)
	}
	files.Sweep(t.Context(), time.Time{})
	if _, err := os.Stat(stage); err == nil {
		t.Error("the files of a fetch are left after 8 days")
	}
}

func TestAFullDiskGivesUpInterruptedFetchesAndBeginsNone(t *testing.T) {
	f := newFleet(t)
	f.run("a", 1, writeModel, "")
	files := f.hosts["b"].files
	other := filepath.Join(files.Roots()[0], "fetch-j-7")
	if err := os.MkdirAll(other, 0o700); err != nil {
		t.Fatal(err)
	}
	files.Stat = func(dir string) (room.Disk, error) {
		disk, err := room.Stat(dir)
		disk.Free.Bytes = modelSize / 2
		return disk, err
	}
	if err := f.prepare(t.Context(), "b", 2, ownLayer(servedBy("a", 1))); !errors.As(err, new(*room.FullError)) || f.received > 0 {
		t.Errorf("%v after %d bytes, want a full disk before the first", err, f.received)
	}
	if _, err := os.Stat(other); err == nil {
		t.Error("the files of an interrupted fetch are left")
	}
}

func TestAFetchNeverMixesTwoVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.run("a", 1, "seq 900000 | tr 1 2 > model", "")
		f.after(1, func() error { f.shell("a", "seq 900000 1<> model", ""); return nil })
		f.run("b", 2, checkModel, "", ownLayer(servedBy("a", 1)))

		f.after(0, func() error { f.run("a", 3, "seq 900000 | tr 1 3 > model", "", f.layers...); return nil })
		f.run("c", 4, checkModel, "", ownLayer(servedBy("a", 1)))
	})
}

func TestOnlyASourceWithoutProgressIsAFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.run("a", 2, "seq 90000 > model", "")
		back := time.Now()
		f.onData = func() error { // one record between two outages
			if time.Now().Before(back) {
				return client.ErrUnreachable
			}
			back = time.Now().Add(sourceTimeout / 2)
			return nil
		}
		f.run("c", 3, "seq 90000 | cmp - model", "", ownLayer(servedBy("a", 2)))
		back = time.Now().Add(2 * sourceTimeout)
		f.wantFault(model.UnsavedHostAway, servedBy("a", 2))
		for _, other := range []model.LayerPart{servedBy("a", 1), servedBy("a", 3), servedBy("b", 2)} {
			f.wantFault(model.UnsavedDeleted, other)
		}
	})
}

func TestServedFilesHaveThePermissionsOfTheJob(t *testing.T) {
	f := newFleet(t)
	f.run("a", 1, "mkdir d; echo 1 > d/x", "")
	if os.Geteuid() == 0 {
		f.user = &unpack.Owner{UID: 65534, GID: 65534}
	}
	f.run("c", 2, "stat -c %u:%g . d d/x | uniq | wc -l; chmod 711 ../..", "1", ownLayer(servedBy("a", 1)))
	f.run("b", 3, "cat d/x", "1", ownLayer(servedBy("c", 2)))
	f.shell("c", "chmod 0 d/x", "")
	f.wantFault(model.UnsavedUnreadable, servedBy("c", 2))
}

func TestAFallbackStaysUntilItsReplacementHasArrived(t *testing.T) {
	f := newFleet(t)
	f.run("a", 1, "echo 1 > steps", "")
	f.run("b", 2, "echo 2 >> steps", "", ownLayer(servedBy("a", 1)))
	f.hosts["a"].files.Keep(wire.Directories{Index: 1, Fallbacks: []model.OldDirectory{{Number: 1, Lease: 1}}})
	f.after(0, func() error { f.shell("a", "cat steps", "1"); return nil })
	f.run("a", 3, "cat steps; ls ..", "1 2 j-1", ownLayer(servedBy("b", 2)))

	f.hosts["b"].files.Keep(wire.Directories{Index: 1, Fallbacks: []model.OldDirectory{{Number: 1, Lease: 2}}})
	for lease := range uint64(2) { // the first start does not reach its program
		f.run("b", 4+lease, "cat steps; ls .. | wc -l", "1 2 2", ownLayer(servedBy("b", 2)))
		f.hosts["b"].files.Unused(1)
	}
}

func TestManySmallFilesOfTwoRanksArriveAfterAnInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		const files = "n=3000; name=$(seq -s '' 100); " // long names, for several lists
		f.run("a", 1, files+"for i in $(seq 1 2 $n); do echo $i > $name-$i; done", "")
		f.run("b", 2, files+"for i in $(seq $n); do echo $((i % 2 ? 0 : i)) > $name-$i; done", "")
		f.after(1, func() error { return client.ErrUnreachable })
		f.run("c", 3, files+"for i in $(seq $n); do read got < $name-$i; [ $got = $i ]; done", "", ownLayer(servedBy("a", 1), servedBy("b", 2)))
	})
}
