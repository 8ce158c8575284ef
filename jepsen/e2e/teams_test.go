package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"rcd/wire"
)

// department has two common hosts, and a host for each of two teams. Each host has two cards.
type department struct {
	*Cluster
	admin, ann, bob, eve *paster // ann is in vision, bob in speech, and eve in no group
}

func newDepartment(t *testing.T) *department {
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, Labels: map[string]string{"small": "vram: 24G", "ear": "vram: 24G"}})
	for i, host := range []string{"small", "eye", "ear"} {
		c.AddHost(host, 2*(i+2))
	}
	person := func(name string) *paster {
		token := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", name, "--secret"))
		return &paster{t: t, c: c, dir: t.TempDir(), env: []string{"RC_TOKEN=" + token}}
	}
	d := &department{c, &paster{t: t, c: c, dir: t.TempDir()}, person("ann"), person("bob"), person("eve")}
	d.admin.types(0, "rc group set vision --members ann --hosts eye && rc group set speech --members bob --hosts ear")
	return d
}

// mentions requires texts in what the last command has printed.
func (p *paster) mentions(texts ...string) *paster {
	p.t.Helper()
	printed := strings.Join(strings.Fields(p.stderr+p.stdout), " ")
	for _, text := range texts {
		if !strings.Contains(printed, text) {
			p.t.Errorf("the command has not printed %q", text)
		}
	}
	return p
}

// detaches submits a job or an array, and returns its ID.
func (p *paster) detaches(args string) string {
	p.t.Helper()
	return strings.TrimSpace(p.types(0, "rc run --detach "+args).stdout)
}

// awaitJob waits until a job is in a state after some preemptions.
func (d *department) awaitJob(id, state string, preemptions int) {
	d.Eventually(id+" "+state, func() error {
		var view wire.JobView
		err := d.read(d.Nodes[0], "/v1/jobs/"+id, &view)
		j := view.Job
		reached := j.State == state && j.Preemptions == preemptions
		if err != nil || reached {
			return err
		}
		return fmt.Errorf("it is %s after %d preemptions", j.State, j.Preemptions)
	})
}

// placed returns the hosts of the devices that a person has, in the order of their names.
func (d *department) placed(t *testing.T, name string) string {
	var devices []wire.DeviceView
	if err := json.Unmarshal([]byte(d.MustRC("devices", "-o", "json")), &devices); err != nil {
		t.Fatal(err)
	}
	var hosts []string
	for _, view := range devices {
		host, _, _ := strings.Cut(view.Device.ID, ":")
		if view.Holder == name {
			hosts = append(hosts, host)
		}
	}
	return strings.Join(hosts, " ")
}

func TestTwoTeamsAndAGuestShareMixedCards(t *testing.T) {
	t.Parallel()
	d := newDepartment(t)
	const printHost = ` -- sh -c 'echo ${RC_DEVICE%%:*}'`

	// The smallest card that fits, but an own host before a common one.
	d.eve.types(0, "rc run --gpus 1"+printHost).prints("small")
	d.eve.types(0, "rc run --select 'vram>=40G'"+printHost).prints("box")
	d.ann.types(0, "rc run --gpus 1"+printHost).prints("eye")
	d.bob.types(0, "rc run --gpus 1"+printHost).prints("ear")
	d.bob.types(0, "rc run --select 'vram>=40G'"+printHost).prints("box")

	// Others are only guests, also an administrator who claims the name of a member.
	d.admin.types(77, "rc run --as ann --select host=eye -- true").mentions("vision")
	d.bob.types(77, "rc run --select host=eye -- true").mentions("vision", "--preemptible")
	guest := d.eve.detaches("--select host=eye --count 2 --preemptible -- sleep 1000")
	d.awaitJob(guest, "running", 0)

	// The team gets its host back. The guest stays until rc why has named it.
	d.admin.types(0, "rc settings preempt_after_ms 10m")
	own := d.ann.detaches("--select host=eye" + printHost)
	d.ann.types(0, "rc why "+own).mentions(guest)
	d.admin.types(0, "rc settings preempt_after_ms 0")
	d.ann.types(0, "rc logs -f "+own).prints("eye")
	d.awaitJob(guest, "running", 1)

	// Without guests, the running one continues, and the queued one says why it waits.
	queued := d.eve.detaches("--select host=eye --preemptible" + printHost)
	d.admin.types(0, "rc group set vision --guests none").mentions(guest)
	d.admin.stderr = d.admin.stdout
	kill := d.admin.advice("End it now:")
	d.awaitJob(guest, "running", 1)
	d.eve.types(77, "rc run --select host=eye --preemptible -- true").mentions("vision")
	d.admin.types(0, kill)
	d.awaitJob(guest, "killed", 1)
	d.eve.types(0, "rc why "+queued).mentions("vision")
	d.awaitJob(queued, "queued", 0)
	d.admin.types(0, "rc group set vision --guests preemptible")
	d.eve.types(0, "rc logs -f "+queued).prints("eye")
	d.WaitReady(8)

	// A hard limit holds within one array, and does not count own hosts or preemptible jobs.
	d.admin.types(0, "rc quota set '*' --max 1")
	d.eve.types(77, "rc run --gpus 2 -- true").mentions("--preemptible")
	release := filepath.Join(d.SharedDir(), "release")
	sweep := fmt.Sprintf(`--gpus 1 --env N={n} --each n=1-4 -- sh -c 'until test -e "$0"; do sleep 0.05; done' %q`, release)
	ofEve, ofAnn := d.eve.detaches(sweep), d.ann.detaches(sweep)
	for name, want := range map[string]string{"eve": "small", "ann": "eye eye small"} {
		if got := d.placed(t, name); got != want {
			t.Errorf("%s has devices of %q, want %q", name, got, want)
		}
	}
	held := d.eve.detaches("--gpus 1" + printHost)
	d.eve.types(0, "rc why "+held).mentions("limit", "--preemptible")
	d.eve.types(0, "rc run --gpus 1 --preemptible"+printHost).prints("box")
	d.eve.types(0, fmt.Sprintf("touch %q && rc wait %s && rc wait %s", release, ofEve, held))
	d.ann.types(0, "rc wait "+ofAnn)
}
