// Package layout distributes the tasks of an srun step among the job's hosts, CPUs and GPUs, as
// Slurm does. It does no I/O. Start with Shape.Plan.
package layout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxTasksPerHost is Slurm's default of MaxTasksPerNode.
const maxTasksPerHost = 512

// Shape is what a step requests of its job. Numbers are 0 unless they were given.
type Shape struct {
	Size
	inherited Size // from the variables of the script
	CPUs      int  // of each task
	UsualCPUs int  // those of a task of the job
	// Exact leaves the CPUs that the tasks do not need to other steps. CPUs implies it, unless Whole is set.
	Exact, Whole bool

	GPUs      int  // on each host, or with GPUsInAll on all together
	HasGPUs   bool // GPUs was given, and can be 0
	GPUsInAll bool
	Unbound   bool // tasks see all GPUs of the step, also with GPUsPerTask
	// TasksPerGPU is how many tasks in a row see the same single GPU. GPUsPerTask overrides it.
	TasksPerGPU int

	Nodelist, Exclude           []string
	Relative                    *int
	Cyclic, Overlap, Overcommit bool
}

// Size are the numbers that a step inherits from its job.
type Size struct {
	Hosts                            HostRange
	Tasks, TasksPerHost, GPUsPerTask int
}

// HostRange is a value of --nodes.
type HostRange struct{ Least, Most int }

// Inherit makes the numbers that were set so far defaults.
func (s *Shape) Inherit() { s.inherited, s.Size = s.Size, Size{} }

// Job is what a job has for its steps.
type Job struct {
	Hosts []string // by rank
	GPUs  int      // on each host
	CPUs  int      // on each host; 0: unknown
}

// Plan is a step before its hosts are chosen.
type Plan struct {
	required, optional []int  // ranks
	Parts              []Part // one for each host
	Tasks              int
	// Bound: tasks see only the GPUs of the step, and perhaps only some of these; see GPUsOfTask.
	Bound                    bool
	gpusPerTask, tasksPerGPU int
	CPUs                     int // that each host has
	Warning                  string
}

// Part is the part of a step on one host.
type Part struct {
	Tasks      []int
	CPUs, GPUs int // that no other step gets meanwhile
}

// Plan checks a step against its job, and distributes its tasks.
func (s Shape) Plan(job Job) (p Plan, err error) {
	if p.required, p.optional, err = s.candidates(job); err != nil {
		return p, err
	}
	hosts, tasks, err := s.size(len(p.required), len(p.required)+len(p.optional))
	if err != nil {
		return p, err
	}
	most := (tasks + hosts - 1) / hosts
	p.Tasks, p.CPUs = tasks, cmp.Or(job.CPUs, maxTasksPerHost)
	switch needed := most * max(s.CPUs, 1); {
	case most > maxTasksPerHost:
		return p, fmt.Errorf("a host can run at most %d tasks per step, not %d; use fewer tasks, or more hosts", maxTasksPerHost, most)
	case job.CPUs != 0 && needed > job.CPUs && !s.Overcommit:
		return p, fmt.Errorf("the tasks need %d CPUs on a host, and the job has %d; request more tasks or CPUs with sbatch, or add --overcommit", needed, job.CPUs)
	}
	if s.TasksPerHost != 0 && most > s.TasksPerHost { // as in Slurm, the number of tasks wins, also that of the job
		p.Warning = fmt.Sprintf("ignored --ntasks-per-node=%d, because the step has %d tasks on %d hosts; add --ntasks=%d",
			s.TasksPerHost, tasks, hosts, s.TasksPerHost*hosts)
	}
	perTask := cmp.Or(s.GPUsPerTask, s.inherited.GPUsPerTask)
	if s.HasGPUs && s.GPUsPerTask == 0 && perTask*most > s.gpusOf(0, hosts) {
		perTask = 0
	}
	single := s.TasksPerGPU > 0 && perTask == 0 && !s.Unbound
	p.Bound = s.HasGPUs || perTask > 0 || single
	if single {
		p.tasksPerGPU = s.TasksPerGPU
	} else if !s.Unbound {
		p.gpusPerTask = perTask
	}
	for i, ids := range distributeTasks(tasks, hosts, s.Cyclic) {
		part := Part{Tasks: ids, CPUs: len(ids), GPUs: max(perTask*len(ids), s.gpusOf(i, hosts))}
		if !s.HasGPUs && perTask == 0 {
			part.GPUs = job.GPUs
		}
		if exact := !s.Whole && (s.Exact || s.CPUs > 0); !exact {
			part.CPUs = p.CPUs
		} else if job.CPUs != 0 {
			part.CPUs = min(job.CPUs, len(ids)*cmp.Or(s.CPUs, max(s.UsualCPUs, 1)))
		}
		if part.GPUs > job.GPUs {
			return p, fmt.Errorf("the tasks need %d GPUs on a host, and the job has %d; request more with sbatch, or use fewer", part.GPUs, job.GPUs)
		}
		p.Parts = append(p.Parts, part)
	}
	return p, nil
}

// GPUsOfTask returns those among the GPUs of a part that a task sees. local counts the tasks of the part from 0.
func (p Plan) GPUsOfTask(local int, gpus []int) []int {
	switch {
	case p.gpusPerTask > 0:
		return gpus[local*p.gpusPerTask:][:p.gpusPerTask]
	case p.tasksPerGPU > 0 && len(gpus) > 0:
		return gpus[local/p.tasksPerGPU%len(gpus):][:1]
	}
	return gpus
}

// gpusOf returns the GPUs that --gres or --gpus request of one of the hosts.
func (s Shape) gpusOf(host, hosts int) int {
	if s.GPUsInAll {
		return (s.GPUs + hosts - 1 - host) / hosts
	}
	return s.GPUs
}

// candidates returns the ranks that a step must use, and the others that it can use.
func (s Shape) candidates(job Job) (required, optional []int, err error) {
	for _, name := range s.Nodelist {
		if !slices.Contains(job.Hosts, name) {
			return nil, nil, fmt.Errorf("%q is not one of the job's hosts; choose from %s", name, strings.Join(job.Hosts, ","))
		}
	}
	if s.Relative != nil && (s.Nodelist != nil || s.Exclude != nil) {
		return nil, nil, errors.New("--relative cannot be combined with --nodelist or --exclude; use one of them")
	}
	for rank, name := range job.Hosts {
		belowHostLimit := s.Hosts.Most == 0 || len(optional) < s.Hosts.Most
		switch listed, excluded := slices.Contains(s.Nodelist, name), slices.Contains(s.Exclude, name); {
		case listed && excluded:
			return nil, nil, fmt.Errorf("%q is in --nodelist and in --exclude; remove it from one", name)
		case listed:
			required = append(required, rank)
		case excluded:
		case s.Relative == nil, rank >= *s.Relative && belowHostLimit:
			optional = append(optional, rank)
		}
	}
	return required, optional, nil
}

// size returns the numbers of hosts and of tasks. listed is the number of hosts in --nodelist.
func (s Shape) size(listed, usable int) (hosts, tasks int, err error) {
	if least := max(s.Hosts.Least, 1); least > usable {
		return 0, 0, fmt.Errorf("the step needs %d hosts, but can use only %d in this job; request more with sbatch --nodes, or use fewer", least, usable)
	}
	hosts = min(cmp.Or(s.Hosts.Most, max(listed, cmp.Or(s.inherited.Hosts.Most, usable))), usable)
	tasks = cmp.Or(s.Tasks, s.inherited.Tasks, hosts*cmp.Or(s.TasksPerHost, s.inherited.TasksPerHost, 1))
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

// Room is what other steps leave of a host.
type Room struct {
	CPUs, GPUs []int // positions
}

// Choose returns the rank for each part, in ascending order, or nil if the step must wait. It prefers the hosts
// that other steps use least. If more hosts are required than the step has, it chooses among these.
func (p Plan) Choose(room func(rank int) Room) []int {
	candidates := p.required
	if len(p.required) < len(p.Parts) {
		candidates = p.optional
	}
	rooms := map[int]Room{}
	for _, rank := range slices.Concat(p.required, p.optional) {
		rooms[rank] = room(rank)
	}
	byRoom := slices.SortedStableFunc(slices.Values(candidates), func(a, b int) int {
		return cmp.Or(cmp.Compare(len(rooms[b].GPUs), len(rooms[a].GPUs)), cmp.Compare(len(rooms[b].CPUs), len(rooms[a].CPUs)))
	})
	fits := func(part Part, rank int) bool {
		return part.CPUs <= len(rooms[rank].CPUs) && part.GPUs <= len(rooms[rank].GPUs)
	}
	ranks := slices.DeleteFunc(byRoom, func(rank int) bool { return !fits(p.Parts[len(p.Parts)-1], rank) })
	if len(p.required) < len(p.Parts) {
		ranks = slices.Concat(p.required, ranks)
	}
	if len(ranks) < len(p.Parts) {
		return nil
	}
	ranks = slices.Sorted(slices.Values(ranks[:len(p.Parts)]))
	for i, rank := range ranks {
		if !fits(p.Parts[i], rank) {
			return nil
		}
	}
	return ranks
}

// FirstPositions returns the numbers from 0 to n-1.
func FirstPositions(n int) []int {
	positions := make([]int, n)
	for i := range positions {
		positions[i] = i
	}
	return positions
}

// TasksPerHost returns the number of tasks on each host as Slurm writes them, such as 3,2(x4).
func TasksPerHost(tasks, hosts int) string {
	var runs []string
	for _, run := range [][2]int{{tasks/hosts + 1, tasks % hosts}, {tasks / hosts, hosts - tasks%hosts}} {
		if run[1] > 0 {
			runs = append(runs, strings.TrimSuffix(fmt.Sprintf("%d(x%d)", run[0], run[1]), "(x1)"))
		}
	}
	return strings.Join(runs, ",")
}
