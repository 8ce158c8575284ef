// Package slurm starts a private Slurm cluster for tests and benchmarks. The cluster consists of
// munged, one slurmctld, and one slurmd per node with simulated GPUs. It never uses the machine's
// own configuration or services.
//
// The daemons and srun listen on all interfaces, so clusters must run inside sandbox.Isolate, one
// at a time.
//
// The entry point is Start.
package slurm

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/sandbox"
)

var (
	// ErrNotInstalled means that a program of Slurm or munge is not in PATH.
	ErrNotInstalled = errors.New("not installed")
	// ErrNotIsolated means that the process does not run inside sandbox.Isolate.
	ErrNotIsolated = errors.New("it needs root, for its own network namespace")
)

var programs = []string{"sbatch", "srun", "squeue", "sinfo", "scancel", "scontrol", "sdiag", "slurmctld", "slurmd", "munged"}

// Check returns the reasons why Start cannot work in this process, or nil.
func Check() error {
	var reasons []error
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			reasons = append(reasons, fmt.Errorf("%w (no %s in PATH)", ErrNotInstalled, name))
			break
		}
	}
	if !sandbox.Isolated() {
		reasons = append(reasons, ErrNotIsolated)
	}
	return errors.Join(reasons...)
}

// Config describes a cluster.
type Config struct {
	// GPUs is the number of GPUs of each node.
	GPUs int
	// CPUs is the number of CPUs of each node, however many the machine has; 0: one for each GPU.
	CPUs int
	// Nodes are the nodes; nil: one with the name localhost.
	Nodes []Node
	// Settings are further lines of slurm.conf.
	Settings []string
}

// Node is one slurmd.
type Node struct {
	Name string
	// GPUType is the TYPE of --gres=gpu:TYPE:N, or "".
	GPUType string
	// Settings are further words of its line in slurm.conf, such as Features=fast.
	Settings string
}

// firstPort is Slurm's default port of slurmd. Further nodes have the next ones.
const firstPort = 6818

// Cluster is a running cluster. Commands such as sbatch reach it through Run. Without the environment of the site,
// they would search for the machine's cluster, even for --version.
type Cluster struct{ *sandbox.Site }

// Start returns a cluster whose nodes are idle. The caller must close it.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	if err := Check(); err != nil {
		return nil, err
	}
	site, err := sandbox.NewSite("slurm")
	if err != nil {
		return nil, err
	}
	if config.Nodes == nil {
		config.Nodes = []Node{{Name: "localhost"}}
	}
	c := &Cluster{site}
	c.Env = append(c.Env, "SLURM_CONF="+c.Path("slurm.conf"))
	if err := c.configure(config); err != nil {
		return nil, site.Abort(fmt.Errorf("configure Slurm: %w", err))
	}
	if err := c.startDaemons(ctx, config.Nodes); err != nil {
		return nil, site.Abort(fmt.Errorf("start Slurm: %w", err))
	}
	return c, nil
}

// configure writes the files of the cluster. It needs no cgroups, and each GPU is another name of the null device.
func (c *Cluster) configure(config Config) error {
	lines := []string{
		"ClusterName=private",
		"SlurmUser=root",
		"SlurmctldHost=localhost(127.0.0.1)",
		// A requeued job waits until its credential has expired, by default for two minutes.
		"AuthInfo=cred_expire=20,socket=" + c.Path("munge.socket"),
		"SlurmctldPidFile=" + c.Path("slurmctld.pid"),
		"SlurmdPidFile=" + c.Path("slurmd-%n.pid"),
		"StateSaveLocation=" + c.Path("state"),
		"SlurmdSpoolDir=" + c.Path("spool-%n"),
		"MailProg=/bin/true",
		"MpiDefault=none",
		"ProctrackType=proctrack/linuxproc",
		"TaskPlugin=task/none",
		"SelectType=select/cons_tres",
		"SelectTypeParameters=CR_CPU",
		"SlurmdParameters=config_overrides",
		"GresTypes=gpu",
	}
	errs := []error{os.Mkdir(c.Path("state"), 0o700)}
	var gres strings.Builder
	for n, node := range config.Nodes {
		resource, kind := "gpu", ""
		if node.GPUType != "" {
			resource, kind = "gpu:"+node.GPUType, " Type="+node.GPUType
		}
		lines = append(lines, fmt.Sprintf("NodeName=%s NodeAddr=127.0.0.1 Port=%d CPUs=%d Gres=%s:%d %s",
			node.Name, firstPort+n, cmp.Or(config.CPUs, config.GPUs), resource, config.GPUs, node.Settings))
		errs = append(errs, os.Mkdir(c.Path("spool-"+node.Name), 0o700))
		for i := range config.GPUs {
			device := c.Path(fmt.Sprint(node.Name, "-gpu", i))
			fmt.Fprintf(&gres, "NodeName=%s Name=gpu%s File=%s\n", node.Name, kind, device)
			errs = append(errs, unix.Mknod(device, unix.S_IFCHR|0o600, int(unix.Mkdev(1, 3))))
		}
	}
	lines = append(append(lines, "PartitionName=all Nodes=ALL Default=YES"), config.Settings...)
	for name, text := range map[string]string{
		"slurm.conf": strings.Join(lines, "\n") + "\n",
		"gres.conf":  gres.String(),
		"munge.key":  rand.Text() + rand.Text(),
	} {
		errs = append(errs, os.WriteFile(c.Path(name), []byte(text), 0o600))
	}
	return errors.Join(errs...)
}

func (c *Cluster) startDaemons(ctx context.Context, nodes []Node) error {
	type daemon struct {
		argv  []string
		ready func(context.Context) error
	}
	daemons := []daemon{
		// Without --force, munged rejects a socket that only root can reach. Slurm recommends ten threads.
		{[]string{"munged", "--foreground", "--force", "--num-threads=10", "--key-file=" + c.Path("munge.key"),
			"--socket=" + c.Path("munge.socket"), "--pid-file=" + c.Path("munge.pid"), "--seed-file=" + c.Path("munge.seed")},
			func(context.Context) error { _, err := os.Stat(c.Path("munge.socket")); return err }},
		{[]string{"slurmctld", "-D"}, func(ctx context.Context) error { _, err := c.Run(ctx, "sinfo"); return err }},
	}
	for _, node := range nodes {
		daemons = append(daemons, daemon{[]string{"slurmd", "-D", "-N", node.Name},
			c.prints("idle", "sinfo", "--noheader", "--partition=all", "--nodes="+node.Name, "--format=%T")})
	}
	for _, daemon := range daemons {
		if _, err := c.Start(c.Env, daemon.argv...); err != nil {
			return err
		}
		if err := sandbox.Until(ctx, daemon.argv[0], daemon.ready); err != nil {
			return err
		}
	}
	return nil
}

// prints returns a check of the output of a command.
func (c *Cluster) prints(want string, argv ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		out, err := c.Run(ctx, argv...)
		if err == nil && strings.TrimSpace(out) != want {
			err = fmt.Errorf("%s printed %.200q", argv[0], out)
		}
		return err
	}
}

// Close cancels the running jobs, which would outlive slurmd, stops the daemons and removes their files.
func (c *Cluster) Close() error {
	ctx := context.Background()
	_, err := c.Run(ctx, "scontrol", "update", "PartitionName=all", "State=DOWN") // no queued job starts
	if err == nil {
		_, _ = c.Run(ctx, "scancel", "--state=RUNNING") // fails for a job that has just finished
		err = sandbox.Until(ctx, "the end of Slurm's jobs", c.prints("", "squeue", "--noheader", "--states=RUNNING,COMPLETING"))
	}
	return errors.Join(err, c.Site.Close())
}
