package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/disk/room"
	"rcd/jepsen/internal/gpus"
	"rcd/wire"
)

// site is the cluster on which an incident is staged. Every incident starts from the same setup, so
// that no name or size in a transcript gives away the cause. There are three controllers in three
// racks. The hosts node1 and node4 are in r1, node2 is in r2, and node3 is in r3.
type site struct {
	*Cluster
	operator, ann, bob colleague
	jobs               []string      // the jobs that the operator asks about
	seen               []observation // the operator's commands and their output
}

// siteShare is a file system that each host has mounted.
const siteShare = "/mnt/lab"

func startSite(t *testing.T) *site {
	t.Helper()
	hosts, disks := []string{"node1", "node2", "node3", "node4"}, map[string]int64{}
	for _, host := range hosts {
		disks[host] = 400
	}
	const mount = "mount -t tmpfs -o mode=755 disk /mnt; mkdir " + siteShare + "; mount -t tmpfs -o mode=777 lab " + siteShare +
		"; mkdir " + siteShare + "/images; echo row >" + siteShare + "/images/index"
	options := Options{Controllers: 3, Racks: 3, Devices: 2, Slots: 1, Host: hosts[0], Disks: disks, Sessions: true, MachineIDs: true}
	c := startPerUserWith(t, options, mount, hosts[1:]...)
	c.awaitAccounts("per-user")
	s := &site{Cluster: c, operator: c.colleague("kim"), ann: c.inProject("ann"), bob: c.inProject("bob")}
	s.operator.must("rc logout; rc login " + joinCode.FindString(c.MustRC("token", "create", "--role", "admin", "--name", "kim")))
	s.startTraining(s.ann, "-d node3:gpu0")
	c.Eventually("a healthy cluster", func() error {
		status, err := s.status()
		if err == nil && len(status.Problems) > 0 {
			err = fmt.Errorf("%+v", status.Problems)
		}
		return err
	})
	return s
}

// train submits a script as train.sh, so that the job's command line does not reveal what it does.
// It returns the job ID.
func (s *site) train(u colleague, flags, script string) string {
	s.t.Helper()
	return u.must("echo '" + script + "' >train.sh; rc run --detach " + flags + " -- sh train.sh")
}

// startTraining starts a job that runs until the end of the test.
func (s *site) startTraining(u colleague, flags string) {
	s.t.Helper()
	job := s.train(u, flags, "echo epoch 1; exec sleep 3600")
	s.Eventually("the start of "+job, func() error {
		_, err := u.try("rc logs " + job + " | grep epoch")
		return err
	})
	s.jobs = append(s.jobs, job)
}

// queueSweep submits an array that stays queued behind the site's first job. A large array makes
// job listings and log replays expensive.
func (s *site) queueSweep(u colleague, size int) string {
	s.t.Helper()
	return u.must(fmt.Sprintf("rc run --detach -d node3:gpu0 --each seed=1-%d -- sh train.sh {seed}", size))
}

func (s *site) fillDiskWithVolumes() symptom {
	model := s.train(s.ann, "-d node2:gpu0 --profile none --sync .", "head -c 8000000 /dev/urandom >model.pt")
	s.ann.must("rc wait " + model)
	s.bob.must("rc volume add runs --on node2 --outputs")
	disk, err := room.Stat(s.Hosts[1].DataDir)
	if err != nil {
		s.t.Fatal(err)
	}
	// With 8% free, the disk counts as full.
	const checkpoints = 4
	size := (disk.Free.Bytes - disk.Size.Bytes*8/100) / checkpoints
	job := s.train(s.bob, "", fmt.Sprintf("for n in $(seq %d); do head -c %d /dev/zero >runs/epoch-$n.pt; done", checkpoints, size))
	s.bob.must("rc wait " + job)
	return symptom{code: wire.AlarmHostDisk, subject: "node2", names: []string{"node2", "bob"}, innocent: model}
}

func (s *site) floodWithReads() symptom {
	const loops, pause = 200, 50 * time.Millisecond
	s.queueSweep(s.ann, 5000)
	token := strings.TrimSpace(s.MustRC("token", "create", "--role", "client", "--name", "bob", "--secret"))
	leader := s.Leader()
	ctx, cancel := context.WithCancel(s.t.Context())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, leader.URL+"/v1/state", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	transport := &http.Transport{MaxIdleConnsPerHost: loops}
	var running sync.WaitGroup
	for range loops {
		running.Go(func() {
			for clock.Sleep(ctx, pause) == nil {
				if response, err := transport.RoundTrip(request.Clone(ctx)); err == nil {
					_, _ = io.Copy(io.Discard, response.Body) // like a careless script, it ignores errors
					_ = response.Body.Close()
				}
			}
		})
	}
	s.t.Cleanup(func() {
		cancel()
		running.Wait()
		transport.CloseIdleConnections()
	})
	return symptom{code: wire.ProblemOverloaded, subject: leader.ID, names: []string{"bob"}}
}

// replayLongLog restarts a follower that has missed many changes to a large array. The changes are
// made for a fixed time, so the replay takes about that long regardless of the machine's speed.
func (s *site) replayLongLog() symptom {
	const work = 8 * time.Second
	array := s.queueSweep(s.ann, 2000)
	leader := s.Leader()
	follower := s.Nodes[(slices.Index(s.Nodes, leader)+1)%len(s.Nodes)]
	committed := func() uint64 {
		var status wire.RaftStatus
		if err := s.read(leader, "/v1/raft/status", &status); err != nil {
			s.t.Fatal(err)
		}
		return status.Commit
	}
	follower.End(syscall.SIGTERM)
	before := committed()
	s.changePriority(leader, array, work)
	after := committed()
	follower.Start(s.t)
	// The follower first replays the log on its own disk, which takes only a moment. Wait until it
	// has reached the missed changes.
	s.Eventually("the replay of the changes", func() error {
		var own wire.RaftStatus
		err := s.read(follower, "/v1/raft/status", &own)
		if err == nil && (own.Commit < after || own.FSMIndex <= before) {
			err = fmt.Errorf("it has applied entry %d of %d; the changes are entries %d to %d", own.FSMIndex, own.Commit, before+1, after)
		}
		return err
	})
	return symptom{code: wire.ProblemReplaying, subject: follower.ID}
}

// changePriority keeps the leader busy with small log entries, each of which rewrites a whole array.
func (s *site) changePriority(leader *Node, array string, d time.Duration) {
	s.t.Helper()
	const writers = 24 // enough to leave the leader no pause between round trips
	api, err := client.New(client.Options{Controllers: []string{leader.URL}, Token: AdminToken, Submitter: "ann"})
	if err != nil {
		s.t.Fatal(err)
	}
	defer api.Close()
	var changes atomic.Int64
	var running errgroup.Group
	end := time.Now().Add(d)
	for range writers {
		running.Go(func() (err error) {
			for err == nil && time.Now().Before(end) {
				priority := -int(changes.Add(1) % 10)
				_, err = api.ChangeArray(s.t.Context(), array, client.ChangeOptions{Priority: &priority})
			}
			return err
		})
	}
	if err := running.Wait(); err != nil {
		s.t.Fatalf("change the priority of %s: %v", array, err)
	}
}

// readShareFlags and readShare are the flags and the script of a job that needs the share on node2.
const readShareFlags, readShare = "-d node2:gpu0 --volume images=" + siteShare + "/images:ro", "cat images/index"

func (s *site) unmountShare() symptom {
	s.bob.must("rc wait " + s.train(s.bob, readShareFlags, readShare))
	s.onHost(s.Hosts[1], "umount "+siteShare)
	job := s.train(s.bob, readShareFlags, readShare)
	s.waitJob(job, "failed")
	s.jobs = append(s.jobs, job)
	return symptom{code: wire.ProblemMountMissing, subject: "node2", names: []string{siteShare}}
}

func (s *site) hangFileServer() symptom {
	if _, err := os.Stat("/dev/fuse"); err != nil {
		s.t.Skip("no FUSE on this machine")
	}
	// The file system hangs while a process keeps its device open.
	host := s.Hosts[1]
	server := s.onHost(host, "umount "+siteShare+`; exec 3<>/dev/fuse
		mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other lab `+siteShare+`
		sleep 600 >/dev/null 2>&1 & echo $!`)
	s.t.Cleanup(func() { s.onHost(host, "umount -cil "+siteShare+"; kill "+server) })
	s.jobs = append(s.jobs, s.train(s.bob, readShareFlags, readShare))
	return symptom{code: wire.ProblemMountUnresponsive, subject: host.ID, names: []string{siteShare}}
}

func (s *site) loseRack() symptom {
	s.startTraining(s.bob, "-d node4:gpu0")
	s.Nodes[0].End(syscall.SIGKILL)
	s.PowerOff(s.Hosts[0])
	s.PowerOff(s.Hosts[3])
	return symptom{code: wire.ProblemRackSilent, subject: "r1", names: []string{"c1", "node1", "node4"}}
}

func (s *site) crashLeader() symptom {
	leader := s.Leader()
	leader.End(syscall.SIGKILL)
	s.Leader()
	return symptom{code: wire.ProblemUnreachable, subject: leader.ID}
}

func (s *site) loseQuorum() symptom {
	s.Nodes[0].End(syscall.SIGKILL)
	s.Nodes[2].End(syscall.SIGKILL)
	return symptom{code: wire.CodeNoLeader, unavailable: true}
}

func (s *site) loseHostWithVolume() symptom {
	s.bob.must("rc volume add runs --on node2 --outputs")
	s.startTraining(s.bob, "")
	s.PowerOff(s.Hosts[1])
	want := symptom{code: wire.ProblemHostSilent, subject: "node2"}
	s.Eventually("the loss of node2", func() error {
		_, err := s.statusWith(want)
		return err
	})
	s.jobs = append(s.jobs, s.train(s.bob, "", "cat runs/step"))
	return want
}

// failGPU lets a GPU fall off the bus during a job.
func (s *site) failGPU() symptom {
	const xidFallenOffTheBus = 79
	driver := s.useDriver(s.Hosts[1])
	s.startTraining(s.bob, "-d node2:gpu1")
	driver.XID(1, xidFallenOffTheBus)
	driver.SetLost(1, true)
	return symptom{code: wire.ProblemQuarantined, subject: "node2:gpu1"}
}

// useDriver replaces the simulated GPUs of a host by those of a mock of NVIDIA's library.
func (s *site) useDriver(host *Proc) *gpus.Driver {
	s.t.Helper()
	if _, err := exec.LookPath("cc"); err != nil {
		s.t.Skip("needs a C compiler")
	}
	driver, library := gpus.NewDriver(s.t), s.SharedDir()
	driver.SetModel("NVIDIA H100", 80<<10)
	s.Share(driver.Dir)
	programs, err := gpus.Programs(s.t.TempDir())
	if err := errors.Join(err, os.Chmod(programs, 0o755), gpus.CompileLibrary(filepath.Join(library, gpus.LibraryName))); err != nil {
		s.t.Fatal(err)
	}
	host.argv[0] = filepath.Join(programs, "rcd")
	host.SetEnv("LD_LIBRARY_PATH", library)
	host.SetEnv(gpus.DirVariable, driver.Dir)
	config, err := os.ReadFile(filepath.Join(s.Dir, host.ID+".yaml"))
	if err != nil {
		s.t.Fatal(err)
	}
	_, devices, _ := strings.Cut(string(config), "devices:")
	s.reconfigure(host, devices, " auto\n")
	s.Eventually("the GPUs of the driver", func() error {
		_, err := s.operator.try("rc describe " + host.ID + ":gpu1 -o json | grep " + driver.UUID(1))
		return err
	})
	return driver
}
