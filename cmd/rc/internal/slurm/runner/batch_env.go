package runner

import (
	"cmp"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/slurm/layout"
	"rcd/internal/jobenv/hostenv"
	"rcd/model"
)

const (
	// DefaultPath ends the PATH in which a host searches for rc, and is that of a script without one.
	DefaultPath = "/usr/local/bin:/usr/bin:/bin"
	// NoPartition is shown for a job without a partition, because programs split the columns at spaces.
	NoPartition = "default"
	// clusterName is SLURM_CLUSTER_NAME. A cluster of rc has no name.
	clusterName = "rc"
)

// variables is an environment by name.
type variables map[string]string

func variablesOf[T string | []byte](pairs []T) variables {
	v := variables{}
	for _, pair := range pairs {
		if name, value, ok := strings.Cut(string(pair), "="); ok {
			v[name] = value
		}
	}
	return v
}

func (v variables) get(name string) string { return v[name] }

// number returns 0 if a variable is no number.
func (v variables) number(name string) int {
	n, _ := strconv.Atoi(v[name])
	return n
}

// setHostname replaces HOSTNAME, which some shells export. Slurm has the name of the node there, but that of a host
// of rc need not resolve.
func (v variables) setHostname() {
	if name, err := os.Hostname(); err == nil {
		v["HOSTNAME"] = name
	}
}

// setTimes sets the start and the expected end of the job. As in Slurm, a job without a limit ends in a year.
func (v variables) setTimes(start time.Time, limit time.Duration, limitKnown bool) {
	v["SLURM_JOB_START_TIME"] = strconv.FormatInt(start.Unix(), 10)
	if limitKnown {
		v["SLURM_JOB_END_TIME"] = strconv.FormatInt(start.Add(cmp.Or(limit, 365*24*time.Hour)).Unix(), 10)
	}
}

// pairs returns NAME=VALUE, sorted.
func (v variables) pairs() (all []string) {
	for _, name := range slices.Sorted(maps.Keys(v)) {
		all = append(all, name+"="+v[name])
	}
	return all
}

// twinPrefix begins a second name of some variables, from which torchrun reads its options.
const twinPrefix = "PET_"

// processesEnv is the number of workers that torchrun starts on a host.
const processesEnv = twinPrefix + "NPROC_PER_NODE"

// These variables of a script have the address of the first host, and a free port of it.
const (
	masterAddrEnv = "RC_MASTER_ADDR"
	masterPortEnv = "RC_MASTER_PORT"
)

// isTorchrunOption reports whether rc sets a variable only for torchrun. In a script for Slurm, it would start more
// workers than the script expects, or join independent runs.
func isTorchrunOption(name string) bool {
	twin, ok := strings.CutPrefix(name, twinPrefix)
	return (ok && isMasterVariable(twin)) || name == processesEnv
}

// readsTwin reports whether a variable is the older name of masterAddrEnv or masterPortEnv, and the script has it in
// its text. These two start no workers.
func (b *Batch) readsTwin(name string) bool {
	return (name == twinPrefix+"MASTER_ADDR" || name == twinPrefix+model.MasterPortEnv) && strings.Contains(string(b.Script), name)
}

// WithoutRanks returns the variables of a process without those that describe its place among the hosts of a job
// of sbatch. They would be wrong in a job that it submits.
func WithoutRanks(environ []string) []string {
	env := variablesOf(environ)
	if env[masterAddrEnv] == "" {
		return environ
	}
	own := []string{"MASTER_ADDR=" + env[masterAddrEnv], "NNODES=" + env["SLURM_JOB_NUM_NODES"], "NODE_RANK=" + env["NODE_RANK"]}
	own = append(own, twinPrefix+"MASTER_ADDR="+env[masterAddrEnv], twinPrefix+model.MasterPortEnv+"="+env[masterPortEnv])
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool { return slices.Contains(own, pair) })
}

// isMasterVariable reports whether rc sets a variable and its twin for distributed programs.
func isMasterVariable(name string) bool {
	return name == "MASTER_ADDR" || name == model.MasterPortEnv || name == "NNODES" || name == "NODE_RANK"
}

// setOnHost reports whether rc sets a variable for each job and host, so that a value from elsewhere is wrong.
func setOnHost(name string) bool {
	switch name {
	case "TMUX_TMPDIR", "SCREENDIR", processesEnv, "CUDA_DEVICE_ORDER":
		return true
	}
	return isMasterVariable(strings.TrimPrefix(name, twinPrefix)) || strings.HasPrefix(name, "RC_") || strings.HasSuffix(name, "_VISIBLE_DEVICES")
}

// environment returns the variables of the script. host has those of its job, and hosts are in the order of ranks.
func (b *Batch) environment(host variables, hosts []string) variables {
	env := maps.Clone(host)
	maps.DeleteFunc(env, func(name, _ string) bool { return isTorchrunOption(name) && !b.readsTwin(name) })
	// Slurm sets neither, and submitit fails if they are set.
	env[masterAddrEnv], env[masterPortEnv] = host["MASTER_ADDR"], host[model.MasterPortEnv]
	delete(env, "MASTER_ADDR")
	delete(env, model.MasterPortEnv)
	own := variablesOf(b.Env)
	defaults := hostenv.In(host)
	if path, ok := defaults["PATH"]; ok {
		env["PATH"] = path + ":" + host["PATH"]
	}
	if _, inherited := host[hostenv.TempParentEnv]; inherited && hostenv.LeaseDirOf(defaults["TMPDIR"]) != "" {
		delete(own, "TMPDIR") // the host has created the job's own directory in it
	}
	for name, value := range own {
		if _, isDefault := defaults[name]; isDefault || !b.hostDecides(host, own, name) {
			env[name] = value
			delete(defaults, name)
		}
	}
	defaults.Record(env)
	hostenv.UseSetupOf(host, env, own[hostenv.SetupEnv])
	env.setHostname()
	delete(env, PayloadEnv)
	delete(env, model.GraceSignalEnv) // it is not the signal of --signal, and rc run would use it for other jobs
	maps.Copy(env, b.SlurmVariables(host, hosts))
	return env
}

// hostDecides reports whether a variable of the submitter does not apply on the host.
func (b *Batch) hostDecides(host, own variables, name string) bool {
	if isMasterVariable(name) { // with the value of its twin, it is that of a job that has called sbatch
		return own[name] == own[twinPrefix+name]
	}
	if isTorchrunOption(name) {
		return own["NNODES"] != "" && own["NNODES"] == own[twinPrefix+"NNODES"] // a job of rc run has called sbatch
	}
	if _, set := host[name]; set && (b.Container || setOnHost(name)) {
		return true
	}
	otherAccount := host["USER"] != b.User
	switch name {
	case "USER", "LOGNAME":
		return otherAccount
	case "HOME", "XDG_RUNTIME_DIR": // the submitter may use another machine; see also setTempDir
		_, err := os.Stat(own[name])
		return err != nil || otherAccount
	}
	return false
}

// SlurmVariables returns the variables that describe the job.
func (b *Batch) SlurmVariables(host variables, hosts []string) variables {
	id, list, count := strings.TrimPrefix(host["RC_JOB_ID"], "j-"), strings.Join(hosts, ","), strconv.Itoa(len(hosts))
	v := variables{
		"SLURM_JOB_ID": id, "SLURM_JOBID": id, "SLURM_JOB_NAME": b.Name, "SLURM_JOB_USER": b.User, "SLURM_SUBMIT_DIR": b.SubmitDir,
		"SLURM_JOB_NODELIST": list, "SLURM_NODELIST": list, "SLURM_NNODES": count, "SLURM_JOB_NUM_NODES": count,
		"SLURMD_NODENAME": hosts[0], "SLURM_NODEID": "0", "SLURM_PROCID": "0", "SLURM_LOCALID": "0",
		"SLURM_GPUS_PER_NODE": b.GPUsPerNode, "SLURM_GPUS": b.GPUs, "SLURM_SUBMIT_HOST": b.SubmitHost, "SLURM_CLUSTER_NAME": clusterName,
		"SLURM_JOB_GPUS": cmp.Or(host["CUDA_VISIBLE_DEVICES"], host["ROCR_VISIBLE_DEVICES"]),
	}
	if !strings.Contains(b.Partition, ",") { // the host does not know which one of a list it is in
		v["SLURM_JOB_PARTITION"] = cmp.Or(b.Partition, NoPartition)
	}
	gpus := slices.DeleteFunc(strings.Split(host["RC_DEVICE"], ","), model.IsSlot)
	restarts := host.number("RC_ATTEMPT") - 1
	tasksOnHost := cmp.Or(b.TasksPerNode, (b.Tasks+len(hosts)-1)/len(hosts), 1)
	for name, n := range map[string]int{
		"SLURM_CPUS_ON_NODE": max(b.cpus(host), tasksOnHost*max(b.CPUsPerTask, 1)),
		"SLURM_NTASKS":       b.Tasks, "SLURM_NPROCS": b.Tasks, "SLURM_NTASKS_PER_NODE": b.TasksPerNode, "SLURM_CPUS_PER_TASK": b.CPUsPerTask,
		"SLURM_GPUS_PER_TASK": b.GPUsPerTask, "SLURM_GPUS_ON_NODE": len(gpus), "SLURM_RESTART_COUNT": restarts,
		"SLURM_MEM_PER_NODE": b.MiBPerNode, "SLURM_NTASKS_PER_GPU": b.TasksPerGPU,
		"SLURM_MEM_PER_CPU": b.MiBPerCPU, "SLURM_MEM_PER_GPU": b.MiBPerGPU, "SLURM_CPUS_PER_GPU": b.CPUsPerGPU,
	} {
		if n > 0 {
			v[name] = strconv.Itoa(n)
		}
	}
	onEachHost := strings.TrimSuffix("(x"+count+")", "(x1)")
	v["SLURM_JOB_CPUS_PER_NODE"] = v["SLURM_CPUS_ON_NODE"] + onEachHost
	if b.Tasks == 0 && b.CPUs != 0 { // as in Slurm, those that would fit, although srun starts only one
		tasksOnHost = v.number("SLURM_CPUS_ON_NODE") / max(b.CPUsPerTask, 1)
	}
	v["SLURM_TASKS_PER_NODE"] = layout.TasksPerHost(cmp.Or(b.Tasks, tasksOnHost*len(hosts)), len(hosts))
	if task := host[model.EachEnv(TaskAxis)]; task != "" {
		v["SLURM_ARRAY_JOB_ID"], v["SLURM_ARRAY_TASK_ID"] = strings.TrimPrefix(host[model.ArrayIDEnv], "a-"), task
		v["SLURM_ARRAY_TASK_COUNT"] = strconv.Itoa(b.ArrayCount)
		if b.ArrayStep > 0 { // an older sbatch does not send it
			v["SLURM_ARRAY_TASK_STEP"] = strconv.Itoa(b.ArrayStep)
		}
		v["SLURM_ARRAY_TASK_MIN"], v["SLURM_ARRAY_TASK_MAX"] = strconv.Itoa(b.ArrayMin), strconv.Itoa(b.ArrayMax)
	}
	// These are defaults of srun.
	if b.ExportNone {
		names := slices.Sorted(maps.Keys(variablesOf(b.Env)))
		names = slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "SLURM_") }) // srun always passes them on
		v["SLURM_EXPORT_ENV"] = cmp.Or(strings.Join(names, ","), "NONE")
	}
	if b.OpenMode != "" || restarts > 0 {
		v["SLURM_OPEN_MODE"] = cmp.Or(b.OpenMode, "append")[:1]
	}
	maps.DeleteFunc(v, func(_, value string) bool { return value == "" })
	return v
}

// cpus returns the number of CPUs of the job on a host.
func (b *Batch) cpus(host variables) int {
	if b.Exclusive {
		return max(b.CPUs, runtime.NumCPU())
	}
	return cmp.Or(b.CPUs, host.number("RC_CPUS"))
}
