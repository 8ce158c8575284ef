package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/slurm/layout"
	"rcd/internal/auth/jobtoken"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

const (
	// stepPatience is how long srun waits for controllers. Its tasks outlast their failure, as other jobs do.
	stepPatience = 24 * time.Hour
	// firstStepPause and lastStepPause limit the time between two attempts of a step that must wait.
	firstStepPause = 20 * time.Millisecond
	lastStepPause  = time.Second
	// codeHoldFull rejects a job inside one that has the most.
	codeHoldFull = "hold_full"
)

// stepRun is a step, as srun sees it.
type stepRun struct {
	*Process
	*Step
	api  *client.Client
	link *batchLink

	view  *wire.JobView // of rank 0
	ranks []wire.Job
	own   int // the rank on which srun runs
	job   layout.Job
	plan  layout.Plan
	place *stepPlace
	hosts []*remoteHost // for each part of the plan

	ledger *stepLedger // nil outside of a script
	guard  *stepGuard
	routes
	waited bool // a message has said that the step waits
}

// RunStep starts the tasks, and returns when they have ended.
func (c *Process) RunStep(ctx context.Context, request *Step) error {
	stops := []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT}
	if !signal.Ignored(syscall.SIGHUP) { // by nohup
		stops = append(stops, syscall.SIGHUP)
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, append(stops, syscall.SIGUSR1, syscall.SIGUSR2)...)
	defer signal.Stop(signals)
	r := &stepRun{Process: c, Step: request, link: c.dialBatch(ctx), routes: routes{files: stepFiles{}}}
	defer r.close()
	starting, started := signal.NotifyContext(ctx, stops...)
	starts, err := r.start(starting)
	interrupted := starting.Err() != nil
	started()
	for len(signals) > 0 { // no task exists for them
		if sig := <-signals; slices.Contains(stops, sig) {
			r.Logf("the step was cancelled before it started")
			return failure.Exit(128 + sig.(syscall.Signal))
		}
	}
	if interrupted {
		return failure.Exit(128 + syscall.SIGTERM)
	}
	if err != nil {
		return err
	}
	return r.follow(ctx, starts, signals)
}

func (r *stepRun) close() {
	for _, h := range r.hosts {
		_ = h.pipe.Close() // without tasks, the job then exits
	}
	if r.guard != nil {
		r.guard.dismiss()
	}
	if r.ledger != nil {
		_ = r.ledger.file.Close()
	}
	if err := r.files.close(); err != nil {
		r.Logf("error: %v; the file is incomplete, but rc logs has all output", err)
	}
	r.link.close()
}

// start waits for room in the job, and starts a job inside it on each host. It returns what these are to run.
func (r *stepRun) start(ctx context.Context) (starts []*stepStart, err error) {
	env, _, err := Exported(r.Environ, r.Export)
	if err != nil {
		return nil, err
	}
	if err := r.readJob(ctx); err != nil {
		return nil, err
	}
	if err := r.resolveHosts(ctx); err != nil {
		return nil, err
	}
	if r.plan, err = r.Shape.Plan(r.job); err != nil {
		return nil, err
	}
	if r.plan.Warning != "" {
		r.Logf("warning: %s", r.plan.Warning)
	}
	if err := r.reserve(ctx); err != nil {
		return nil, err
	}
	if r.guard, err = r.startGuard(r.ledger); err != nil {
		return nil, err
	}
	// All steps take their hosts in the same order, so none waits for one that waits for it.
	for i, rank := range r.place.ranks {
		if err := r.submit(ctx, rank, r.plan.Parts[i].Tasks); err != nil {
			return nil, fmt.Errorf("start the step on host %s: %w", r.job.Hosts[rank], err)
		}
	}
	if err := r.awaitDirectories(ctx); err != nil {
		return nil, err
	}
	if r.ledger == nil { // unique in the job
		r.place.number, _ = strconv.Atoi(strings.TrimPrefix(r.hosts[0].job, "j-"))
	}
	shared := variablesOf(env)
	if r.plan.Tasks > 1 && r.place.ranks[0] == 0 {
		r.addMasterAddress(ctx, shared, r.job.Hosts[0])
	}
	if address := r.ownAddress(ctx); address != "" {
		shared["SLURM_LAUNCH_NODE_IPADDR"], shared["SLURM_SRUN_COMM_HOST"] = address, address
	}
	return r.describe(shared)
}

// ownAddress returns the address of the host on which srun runs, or "".
func (r *stepRun) ownAddress(ctx context.Context) string {
	master := r.masterAddress()
	if r.own == 0 || master == "" {
		return master
	}
	address, _ := addressTowards(ctx, master) // without a route, the variables are not set
	return address
}

// readJob finds the job whose token srun has.
func (r *stepRun) readJob(ctx context.Context) error {
	o, err := client.JobOptions()
	if err != nil {
		return err
	}
	o.RetryTimeout, o.LongRetryTimeout = stepPatience, stepPatience
	if r.api, err = client.New(o); err != nil {
		return err
	}
	if r.view, err = OwnJobView(ctx, r.api); err != nil {
		return err
	}
	if r.ranks = r.view.Ranks; len(r.ranks) == 0 {
		r.ranks = []wire.Job{r.view.Job}
	}
	for _, rank := range r.ranks {
		r.job.Hosts = append(r.job.Hosts, rank.Host())
	}
	r.own = max(slices.Index(r.job.Hosts, (&wire.Job{DeviceID: r.Getenv("RC_DEVICE")}).Host()), 0)
	if !r.view.Job.NoGPU {
		r.job.GPUs = max(len(r.view.Job.Devices), 1)
	}
	r.job.CPUs = min(max(variablesOf(r.Environ).number("SLURM_CPUS_ON_NODE"), 0), ledgerSpan)
	member := r.Getenv("SLURM_ARRAY_JOB_ID") + "_" + r.Getenv("SLURM_ARRAY_TASK_ID")
	if r.JobID != "" && r.JobID != r.number() && r.JobID != member {
		return fmt.Errorf("--jobid=%s is not the job in which srun runs; use rc exec j-%[1]s -- COMMAND", r.JobID)
	}
	return nil
}

// number returns the ID of the job in Slurm's form.
func (r *stepRun) number() string { return strings.TrimPrefix(r.view.Job.ID, "j-") }

// resolveHosts replaces the addresses that scontrol show hostnames prints by the names of their hosts.
func (r *stepRun) resolveHosts(ctx context.Context) error {
	var addresses []string
	for _, list := range [][]string{r.Shape.Nodelist, r.Shape.Exclude} {
		for i, word := range list {
			if _, err := netip.ParseAddr(word); err != nil || slices.Contains(r.job.Hosts, word) {
				continue
			}
			if addresses == nil {
				var err error
				if addresses, err = r.hostAddresses(ctx, layout.FirstPositions(len(r.ranks))); err != nil {
					return fmt.Errorf("find the host with the address %s: %w", word, err)
				}
			}
			if rank := slices.Index(addresses, word); rank >= 0 {
				list[i] = r.job.Hosts[rank]
			}
		}
	}
	return nil
}

// reserve chooses the hosts and GPUs, and waits while other steps have them.
func (r *stepRun) reserve(ctx context.Context) (err error) {
	if r.link == nil {
		r.place = placeAnywhere(r.plan, r.job)
		return nil
	}
	if r.ledger, err = openLedger(r.Getenv(batchSocketEnv)); err != nil {
		return err
	}
	return r.retry(ctx, "other steps are using the job's CPUs or GPUs; --exact and --gpus divide them, and --overlap shares them", func() (again bool, err error) {
		r.place, err = r.ledger.reserve(r.plan, r.job, r.Shape.Overlap)
		return err == nil && r.place == nil, err
	})
}

// submit starts rc slurm step on a host.
func (r *stepRun) submit(ctx context.Context, rank int, tasks []int) error {
	return r.retry(ctx, "the job has reached its limit of concurrent steps", func() (again bool, err error) {
		job, err := r.api.Submit(ctx, client.SubmitOptions{
			Job: r.ranks[rank].ID, Name: "srun", Command: []string{"rc", "slurm", "step"}, Stdio: model.StdioPipe.String(),
			Env: map[string]string{model.GraceSignalEnv: ""}, // tasks get only the signals that srun sends
		})
		if err != nil {
			rejection, ok := errors.AsType[*client.APIError](err)
			return ok && rejection.Code == codeHoldFull, err
		}
		r.guard.add(job.ID)
		pipe := r.api.OpenPipe(ctx, job.ID, "")
		pipe.KeepReading()
		r.hosts = append(r.hosts, &remoteHost{name: r.job.Hosts[rank], job: job.ID, running: slices.Clone(tasks), pipe: pipe})
		return false, nil
	})
}

// awaitDirectories waits until the hosts of the step have the files of --sync. A host reports their path with its
// start, which follows that of the first host.
func (r *stepRun) awaitDirectories(ctx context.Context) error {
	starting := func(rank int) bool { return r.ranks[rank].State == model.JobAssigned.String() }
	if r.ranks[r.own].Directory == "" || !slices.ContainsFunc(r.place.ranks, starting) {
		return nil
	}
	return r.retry(ctx, "another host is still receiving the synced files", func() (again bool, err error) {
		view, err := r.api.JobView(ctx, r.view.Job.ID)
		if err != nil {
			return false, err
		}
		r.ranks = view.Ranks
		return slices.ContainsFunc(r.place.ranks, starting), nil
	})
}

// retry repeats an attempt while it returns again.
func (r *stepRun) retry(ctx context.Context, cause string, attempt func() (again bool, err error)) error {
	for pause := firstStepPause; ; pause = min(2*pause, lastStepPause) {
		if again, err := attempt(); !again {
			return err
		}
		if pause == lastStepPause && !r.waited && !r.Quiet {
			r.waited = true
			r.Logf("waiting, because %s", cause)
		}
		if err := clock.Sleep(ctx, pause/2+rand.N(pause/2)); err != nil {
			return err
		}
	}
}

// describe returns the tasks of each host, and opens the files that all of them share.
func (r *stepRun) describe(env variables) (starts []*stepStart, err error) {
	dir, err := os.Getwd()
	if filepath.IsAbs(r.Dir) {
		dir, err = r.Dir, nil
	} else {
		dir = filepath.Join(dir, r.Dir)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; choose a directory with --chdir", err)
	}
	r.addStepVariables(env)
	names := patternValuesOf(func(name string) string { return cmp.Or(env[name], r.Getenv(name)) })
	names.step = strconv.Itoa(r.place.number)
	if err := r.open(r.Process, r.Step, r.plan.Tasks, names, dir); err != nil {
		return nil, err
	}
	for node, rank := range r.place.ranks {
		s := &stepStart{
			Dir: []byte(r.dirOn(rank, dir)), InScript: r.inScript(), Container: r.view.Job.Image != "",
			Unbuffered: r.Unbuffered, Append: r.Append, Limits: readLimits(),
		}
		s.Alone = !s.InScript && len(r.place.ranks) < len(r.ranks)
		for _, word := range r.Command {
			s.Command = append(s.Command, []byte(word))
		}
		for _, pair := range slices.Concat(env.pairs(), r.hostVariables(env, node, string(s.Dir)).pairs()) {
			s.Env = append(s.Env, []byte(pair))
		}
		names.host, names.node = r.job.Hosts[rank], node
		for local, id := range r.plan.Parts[node].Tasks {
			t := stepTask{ID: id, Bound: r.plan.Bound, GPUs: r.plan.GPUsOfTask(local, r.place.gpus[node])}
			if r.Label {
				t.Label = fmt.Sprintf("%*d: ", len(strconv.Itoa(r.plan.Tasks-1)), id)
			}
			names.task = id
			r.connect(&t, names)
			s.Tasks = append(s.Tasks, t)
		}
		starts = append(starts, s)
	}
	return starts, nil
}

// inScript reports whether a script of sbatch has started srun, directly or through a task.
func (r *stepRun) inScript() bool { return r.Getenv(masterAddrEnv) != "" }

// dirOn returns the path that a directory has on a host. The files of --sync have another one on each.
func (r *stepRun) dirOn(rank int, dir string) string {
	here, there := r.ranks[r.own].Directory, r.ranks[rank].Directory
	if below, inside := localpath.Below(here, dir); here != "" && there != "" && inside {
		return filepath.Join(there, below)
	}
	return dir
}

// addStepVariables adds the variables that are the same for all tasks.
func (r *stepRun) addStepVariables(env variables) {
	set := func(value any, names ...string) {
		for _, name := range names {
			env["SLURM_"+name] = fmt.Sprint(value)
		}
	}
	var hosts []string
	for _, rank := range r.place.ranks {
		hosts = append(hosts, r.job.Hosts[rank])
	}
	set(r.number(), "JOB_ID", "JOBID")
	set(strings.Join(r.job.Hosts, ","), "JOB_NODELIST", "NODELIST")
	set(len(r.ranks), "JOB_NUM_NODES")
	set(r.place.number, "STEP_ID", "STEPID")
	set(strings.Join(hosts, ","), "STEP_NODELIST")
	set(len(hosts), "NNODES", "STEP_NUM_NODES")
	set(r.plan.Tasks, "NTASKS", "NPROCS", "STEP_NUM_TASKS")
	set(layout.TasksPerHost(r.plan.Tasks, len(hosts)), "TASKS_PER_NODE", "STEP_TASKS_PER_NODE")
	if r.Shape.TasksPerHost != 0 && r.plan.Warning == "" {
		set(r.Shape.TasksPerHost, "NTASKS_PER_NODE")
	}
	if r.Shape.CPUs != 0 {
		set(r.Shape.CPUs, "CPUS_PER_TASK")
	}
	// --export selects among the variables of the user.
	for name, value := range variablesOf(r.Environ) {
		if _, chosen := env[name]; !chosen && setOnHost(name) && (!r.inScript() || !isTorchrunOption(name)) {
			env[name] = value
		}
	}
	env.keepHostDefaults(variablesOf(r.Environ))
	delete(env, jobtoken.Env)
}

// hostVariables returns the variables that differ between the hosts of the step.
func (r *stepRun) hostVariables(env variables, node int, dir string) variables {
	rank, part := r.place.ranks[node], r.plan.Parts[node]
	var ids []string
	for _, id := range part.Tasks {
		ids = append(ids, strconv.Itoa(id))
	}
	v := variables{"SLURMD_NODENAME": r.job.Hosts[rank], "SLURM_NODEID": strconv.Itoa(node), "SLURM_GTIDS": strings.Join(ids, ","), "PWD": dir}
	if r.plan.Bound {
		v["SLURM_GPUS_ON_NODE"] = strconv.Itoa(part.GPUs)
	} else if r.job.GPUs > 0 {
		v["SLURM_GPUS_ON_NODE"] = strconv.Itoa(r.job.GPUs)
	}
	for _, name := range []string{"NODE_RANK", "PET_NODE_RANK"} {
		if r.inScript() && isTorchrunOption(name) {
			continue
		}
		if env[name] == strconv.Itoa(r.own) { // otherwise the script has chosen it
			v[name] = strconv.Itoa(rank)
		}
	}
	return v
}
