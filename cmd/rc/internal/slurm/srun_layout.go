package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxTasksPerHost is Slurm's default of MaxTasksPerNode.
const maxTasksPerHost = 512

// stepShape is what a step requests of its job. Numbers are 0 unless they were given.
type stepShape struct {
	stepSize
	inherited stepSize // from the variables of the script
	cpus      int      // of each task
	usualCPUs int      // those of a task of the job

	gpus      int  // on each host, or with gpusInAll on all together
	hasGPUs   bool // gpus was given, and can be 0
	gpusInAll bool
	unbound   bool // tasks see all GPUs of the step, also with gpusPerTask

	nodelist, exclude           []string
	relative                    *int
	cyclic, overlap, overcommit bool
}

// stepSize are the numbers that a step inherits from its job.
type stepSize struct {
	hosts                            hostRange
	tasks, tasksPerHost, gpusPerTask int
}

// inherit makes the numbers that were set so far defaults.
func (s *stepShape) inherit() { s.inherited, s.stepSize = s.stepSize, stepSize{} }

// set applies an option.
func (s *stepShape) set(long, value string) (err error) {
	var gpus gpuRequest // the job has chosen their type
	switch long {
	case "nodes":
		s.hosts, err = parseHostRange(value)
	case "ntasks":
		s.tasks, err = parseAmount(value)
	case "ntasks-per-node", "tasks-per-node":
		s.tasksPerHost, err = parseAmount(value)
	case "cpus-per-task":
		s.cpus, err = parseAmount(value)
	case "nodelist":
		s.nodelist, err = readHostList(value)
	case "exclude":
		s.exclude, err = readHostList(value)
	case "relative":
		s.relative = new(int)
		*s.relative, err = stepCount(value)
	case "distribution": // the rest is about sockets and cores
		order := value[:strings.IndexAny(value+":", ":,")]
		if s.cyclic = order == "cyclic"; !s.cyclic && order != "block" && order != "*" {
			return errors.New("write block or cyclic")
		}
	case "gpus-per-task":
		gpus, err = parseGPUs(value)
		s.gpusPerTask = gpus.count
	case "gpus", "gpus-per-node":
		gpus, err = parseGPUs(value)
		s.gpus, s.hasGPUs, s.gpusInAll = gpus.count, true, long == "gpus"
	case "gres":
		gpus, err = parseGres(value)
		s.gpus, s.hasGPUs, s.gpusInAll = gpus.count, true, false
	case "gpu-bind":
		kind, number, _ := strings.Cut(strings.TrimPrefix(value, "verbose,"), ":")
		if s.unbound = kind == "none"; kind == "per_task" {
			s.gpusPerTask, err = parseAmount(number)
		} else if !s.unbound {
			return errors.New("write none, or use --gpus-per-task")
		}
	default:
		panic("slurm: srun does not translate --" + long)
	}
	return err
}

// jobRoom is what a job has for its steps.
type jobRoom struct {
	hosts []string // by rank
	gpus  int      // on each host
	cpus  int      // on each host; 0: unknown
}

// stepPlan is a step before its hosts are chosen.
type stepPlan struct {
	required, optional []int      // ranks
	parts              []stepPart // one for each host
	tasks              int
	// bound: tasks see only the GPUs of the step, and with gpusPerTask only their own.
	bound       bool
	gpusPerTask int
	cpus        int // that each host has
	warning     string
}

// stepPart is the part of a step on one host.
type stepPart struct {
	tasks      []int
	cpus, gpus int // that no other step gets meanwhile
}

// plan checks a step against its job, and distributes its tasks.
func (s stepShape) plan(job jobRoom) (p stepPlan, err error) {
	if p.required, p.optional, err = s.candidates(job); err != nil {
		return p, err
	}
	hosts, tasks, err := s.size(len(p.required), len(p.required)+len(p.optional))
	if err != nil {
		return p, err
	}
	most := divideUp(tasks, hosts)
	p.tasks, p.cpus = tasks, cmp.Or(job.cpus, maxTasksPerHost)
	switch needed := most * max(s.cpus, 1); {
	case most > maxTasksPerHost:
		return p, fmt.Errorf("a host can run %d tasks of a step, not %d; use fewer tasks, or more hosts", maxTasksPerHost, most)
	case job.cpus != 0 && needed > job.cpus && !s.overcommit:
		return p, fmt.Errorf("the tasks need %d CPUs on a host, and the job has %d; request more tasks or CPUs with sbatch, or add --overcommit", needed, job.cpus)
	}
	if s.tasksPerHost != 0 && most > s.tasksPerHost { // as in Slurm, the number of tasks wins, also that of the job
		p.warning = fmt.Sprintf("ignored --ntasks-per-node=%d, because the step has %d tasks on %d hosts; add --ntasks=%d",
			s.tasksPerHost, tasks, hosts, s.tasksPerHost*hosts)
	}
	perTask := cmp.Or(s.gpusPerTask, s.inherited.gpusPerTask)
	if s.hasGPUs && s.gpusPerTask == 0 && perTask*most > s.gpusOf(0, hosts) {
		perTask = 0
	}
	if p.bound = s.hasGPUs || perTask > 0; !s.unbound {
		p.gpusPerTask = perTask
	}
	for i, ids := range distributeTasks(tasks, hosts, s.cyclic) {
		part := stepPart{tasks: ids, cpus: len(ids), gpus: max(perTask*len(ids), s.gpusOf(i, hosts))}
		if job.cpus != 0 {
			part.cpus = min(job.cpus, len(ids)*cmp.Or(s.cpus, max(s.usualCPUs, 1)))
		}
		if part.gpus > job.gpus {
			return p, fmt.Errorf("the tasks need %d GPUs on a host, and the job has %d; request more with sbatch, or use fewer", part.gpus, job.gpus)
		}
		p.parts = append(p.parts, part)
	}
	return p, nil
}

// gpusOf returns the GPUs that --gres or --gpus request of one of the hosts.
func (s stepShape) gpusOf(host, hosts int) int {
	if s.gpusInAll {
		return (s.gpus + hosts - 1 - host) / hosts
	}
	return s.gpus
}

// candidates returns the ranks that a step must use, and the others that it can use.
func (s stepShape) candidates(job jobRoom) (required, optional []int, err error) {
	for _, name := range s.nodelist {
		if !slices.Contains(job.hosts, name) {
			return nil, nil, fmt.Errorf("%q is not a host of the job; choose among %s", name, strings.Join(job.hosts, ","))
		}
	}
	if s.relative != nil && (s.nodelist != nil || s.exclude != nil) {
		return nil, nil, errors.New("--relative cannot be combined with --nodelist or --exclude; use one of them")
	}
	for rank, name := range job.hosts {
		switch listed, excluded := slices.Contains(s.nodelist, name), slices.Contains(s.exclude, name); {
		case listed && excluded:
			return nil, nil, fmt.Errorf("%q is in --nodelist and in --exclude; remove it from one", name)
		case listed:
			required = append(required, rank)
		case excluded:
		case s.relative == nil || rank >= *s.relative && (s.hosts.most == 0 || len(optional) < s.hosts.most):
			optional = append(optional, rank)
		}
	}
	return required, optional, nil
}

// size returns the numbers of hosts and of tasks. listed is the number of hosts in --nodelist.
func (s stepShape) size(listed, usable int) (hosts, tasks int, err error) {
	if least := max(s.hosts.least, 1); least > usable {
		return 0, 0, fmt.Errorf("the step needs %d hosts, and can use %d of the job; request more with sbatch --nodes, or use fewer", least, usable)
	}
	hosts = min(cmp.Or(s.hosts.most, max(listed, cmp.Or(s.inherited.hosts.most, usable))), usable)
	tasks = cmp.Or(s.tasks, s.inherited.tasks, hosts*cmp.Or(s.tasksPerHost, s.inherited.tasksPerHost, 1))
	return min(hosts, tasks), tasks, nil
}

// distributeTasks returns the tasks of each host. The first hosts get those that remain after an even split.
func distributeTasks(tasks, hosts int, cyclic bool) [][]int {
	ids := make([][]int, hosts)
	next := 0
	for host := range ids {
		for id := host; id < tasks; id, next = id+hosts, next+1 {
			if cyclic {
				ids[host] = append(ids[host], id)
			} else {
				ids[host] = append(ids[host], next)
			}
		}
	}
	return ids
}

// hostRoom is what other steps leave of a host.
type hostRoom struct {
	cpus, gpus []int // positions
}

// choose returns the rank for each part, in ascending order, or nil if the step must wait. It prefers the hosts
// that other steps use least. If more hosts are required than the step has, it chooses among these.
func (p stepPlan) choose(room func(rank int) hostRoom) []int {
	candidates := p.required
	if len(p.required) < len(p.parts) {
		candidates = p.optional
	}
	rooms := map[int]hostRoom{}
	for _, rank := range slices.Concat(p.required, p.optional) {
		rooms[rank] = room(rank)
	}
	byRoom := slices.SortedStableFunc(slices.Values(candidates), func(a, b int) int {
		return cmp.Or(cmp.Compare(len(rooms[b].gpus), len(rooms[a].gpus)), cmp.Compare(len(rooms[b].cpus), len(rooms[a].cpus)))
	})
	fits := func(part stepPart, rank int) bool {
		return part.cpus <= len(rooms[rank].cpus) && part.gpus <= len(rooms[rank].gpus)
	}
	ranks := slices.DeleteFunc(byRoom, func(rank int) bool { return !fits(p.parts[len(p.parts)-1], rank) })
	if len(p.required) < len(p.parts) {
		ranks = slices.Concat(p.required, ranks)
	}
	if len(ranks) < len(p.parts) {
		return nil
	}
	ranks = slices.Sorted(slices.Values(ranks[:len(p.parts)]))
	for i, rank := range ranks {
		if !fits(p.parts[i], rank) {
			return nil
		}
	}
	return ranks
}

// firstPositions returns the numbers from 0 to n-1.
func firstPositions(n int) []int {
	positions := make([]int, n)
	for i := range positions {
		positions[i] = i
	}
	return positions
}

// tasksPerHost returns the numbers of tasks as Slurm writes them, such as 3,2(x4).
func (p stepPlan) tasksPerHost() string {
	var runs []string
	for rest := p.parts; len(rest) > 0; {
		tasks, hosts := len(rest[0].tasks), 1
		for hosts < len(rest) && len(rest[hosts].tasks) == tasks {
			hosts++
		}
		runs, rest = append(runs, strings.TrimSuffix(fmt.Sprintf("%d(x%d)", tasks, hosts), "(x1)")), rest[hosts:]
	}
	return strings.Join(runs, ",")
}
