package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// sizeRequest has the options that decide about the size of a job. A number is 0 unless its option was given.
type sizeRequest struct {
	nodes                              hostRange
	tasks, tasksPerNode, tasksPerGPU   int
	gpus, gpusPerNode, gpusPerTask     int
	cpusPerTask, cpusPerGPU            int
	memory, memoryPerCPU, memoryPerGPU int64
	kinds                              map[string]string // types of GPUs, by option
	exclusive                          bool
	noGPU                              bool // the number 0 was given
}

// jobShape is the size of a job in the terms of rc. All but hosts and tasks is for one host.
type jobShape struct {
	hosts, gpus, cpus int
	memory            int64
	tasks             int // 0: none were requested
}

func readSizeRequest(s *sbatchSettings) sizeRequest {
	s.keepOne("mem", "mem-per-cpu", "mem-per-gpu")
	s.keepOne("cpus-per-task", "cpus-per-gpu")
	s.keepOne("ntasks-per-gpu", "ntasks-per-node")
	s.keepOne("ntasks-per-gpu", "gpus-per-task")
	z := sizeRequest{kinds: map[string]string{}, exclusive: s.has("exclusive"), nodes: parsedSetting(s, "nodes", parseHostRange)}
	amount := func(long string) int { return parsedSetting(s, long, parseAmount) }
	z.tasks, z.tasksPerNode, z.tasksPerGPU = amount("ntasks"), amount("ntasks-per-node"), amount("ntasks-per-gpu")
	z.cpusPerTask, z.cpusPerGPU = amount("cpus-per-task"), amount("cpus-per-gpu")
	size := func(long string) int64 { return parsedSetting(s, long, parseMemorySize) }
	z.memory, z.memoryPerCPU, z.memoryPerGPU = size("mem"), size("mem-per-cpu"), size("mem-per-gpu")
	gpus := func(long string, parse func(string) (gpuRequest, error)) int {
		g := parsedSetting(s, long, parse)
		if g.kind != "" && g.count > 0 {
			z.kinds[long] = g.kind
		}
		z.noGPU = z.noGPU || (s.has(long) && g.count == 0)
		return g.count
	}
	z.gpus, z.gpusPerTask = gpus("gpus", parseGPUs), gpus("gpus-per-task", parseGPUs)
	gres, perNode := gpus("gres", parseGres), gpus("gpus-per-node", parseGPUs)
	z.gpusPerNode = cmp.Or(gres, perNode)
	if last, _ := s.last("gres", "gpus-per-node"); gres > 0 && perNode > 0 && gres != perNode && last.long == "gres" {
		s.ignore("--gpus-per-node (--gres overrides it)")
	} else if gres > 0 && perNode > 0 && gres != perNode {
		z.gpusPerNode = perNode
		s.ignore("--gres (--gpus-per-node overrides it)")
	}
	if z.exclusive && s.text("exclusive") != "" {
		s.reject("exclusive", errors.New("a host cannot be reserved for a user or a group; remove it, or write --exclusive for all its GPUs"))
	}
	if s.has("gpu-bind") && !strings.EqualFold(s.text("gpu-bind"), "none") {
		s.reject("gpu-bind", errors.New("only --gpu-bind=none is supported; use --gpus-per-task, or choose a GPU with SLURM_LOCALID"))
	}
	z.derive()
	return z
}

// derive sets the total of tasks or of GPUs where the other one determines it.
func (z *sizeRequest) derive() {
	switch {
	case z.tasks == 0 && z.gpus > 0 && z.gpusPerTask > 0:
		z.tasks = max(z.gpus/z.gpusPerTask, 1)
	case z.tasks > 0 && z.tasksPerGPU > 0 && z.gpus == 0 && z.gpusPerNode == 0:
		z.gpus = divideUp(z.tasks, z.tasksPerGPU)
	}
}

func divideUp(a, b int) int { return (a + b - 1) / b }

func (z *sizeRequest) wantsGPUs() bool { return z.gpus+z.gpusPerNode+z.gpusPerTask > 0 }

// needsInventory reports whether the size depends on the devices of the cluster.
func (z *sizeRequest) needsInventory() bool {
	least, most := z.hostLimits(0)
	return z.exclusive || len(z.kinds) > 0 || least < most
}

// hostLimits returns the numbers of hosts that are worth trying. listed is that of --nodelist.
func (z *sizeRequest) hostLimits(listed int) (least, most int) {
	least, most = z.nodes.least, z.nodes.most
	switch {
	case least > 0:
	case listed > 0:
		least, most = listed, listed
	default:
		least, most = 1, wire.MaxAmount
	}
	if z.tasks > 0 { // as in Slurm, each host has a task
		least, most = min(least, z.tasks), min(most, z.tasks)
	}
	if z.tasks > 0 && z.tasksPerNode > 0 {
		least = min(max(least, divideUp(z.tasks, z.tasksPerNode)), most)
	}
	switch {
	case z.gpus > 0 && z.gpusPerNode > 0:
		least = min(max(least, z.gpus/z.gpusPerNode), most)
		return least, least
	case z.gpus > 0:
		return least, max(least, min(most, z.gpus))
	case z.gpusPerTask > 0 && z.tasks > 0 && z.gpusPerNode == 0:
		return least, most
	}
	return least, least // more hosts would not make the part of each smaller
}

// on returns the job on a number of hosts.
func (z *sizeRequest) on(hosts int) (jobShape, error) {
	shape := jobShape{hosts: hosts, gpus: z.gpusPerNode, tasks: cmp.Or(z.tasks, z.tasksPerNode*hosts)}
	switch {
	case z.tasksPerNode > 0 && z.tasks > z.tasksPerNode*hosts:
		return shape, fmt.Errorf("%d tasks do not fit on %s with --ntasks-per-node=%d; remove --ntasks or --nodes", z.tasks, textfmt.Count(hosts, "host"), z.tasksPerNode)
	case z.gpus > 0 && z.gpusPerNode > 0 && z.gpus != z.gpusPerNode*hosts:
		return shape, fmt.Errorf("--gpus=%d is the total, but the other options give %d on %s; remove it", z.gpus, z.gpusPerNode*hosts, textfmt.Count(hosts, "host"))
	case z.gpus%hosts != 0:
		return shape, fmt.Errorf("a total of %s cannot be divided evenly among %d hosts; use --gpus-per-node", textfmt.Count(z.gpus, "GPU"), hosts)
	case z.gpus > 0:
		shape.gpus = z.gpus / hosts
	}
	if shape.tasks == 0 {
		shape.tasks = z.tasksPerGPU * shape.gpus * hosts
	}
	tasks := max(divideUp(shape.tasks, hosts), 1)
	shape.gpus = max(shape.gpus, z.gpusPerTask*tasks)
	shape.cpus = cmp.Or(z.cpusPerTask*tasks, z.cpusPerGPU*shape.gpus)
	memory := float64(z.memory) + float64(z.memoryPerCPU)*float64(max(shape.cpus, tasks)) + float64(z.memoryPerGPU)*float64(shape.gpus)
	if memory > 0 { // in whole MiB, as in Slurm
		shape.memory = (max(int64(min(memory, 1<<60)), model.MinMemoryBytes) + 1<<20 - 1) &^ (1<<20 - 1)
	}
	return shape, nil
}

// fit returns the job on the fewest hosts that have enough GPUs. gpus has the number of each host. If there are
// none, the controllers will reject the result with their reason.
func (z *sizeRequest) fit(least, most int, gpus map[string]int) (jobShape, error) {
	for hosts := least; hosts <= min(most, len(gpus)); hosts++ {
		if shape, err := z.on(hosts); err == nil && len(hostsWith(gpus, func(n int) bool { return n >= shape.gpus })) >= hosts {
			return shape, nil
		}
	}
	return z.on(least)
}

// hostsWith returns the sorted hosts whose number of GPUs is wanted.
func hostsWith(gpus map[string]int, wanted func(int) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(gpus)), func(host string) bool { return !wanted(gpus[host]) })
}

// lowest returns the lowest number in a label, or 0 if no device has one.
func (all inventory) lowest(label string) (lowest int64) {
	for _, d := range all {
		if n, err := strconv.ParseInt(d[label], 10, 64); err == nil && (lowest == 0 || n < lowest) {
			lowest = n
		}
	}
	return lowest
}

// growToWholeHosts gives an exclusive job the CPUs of the smallest host that it can get among some devices, and the
// memory for all its CPUs or GPUs. The memory stays within that of each host, so that it excludes none.
func (r *submission) growToWholeHosts(devices inventory) {
	gpus := devices.gpusOfHosts()
	devices = devices.where(func(d deviceLabels) bool { return gpus[d["host"]] == r.shape.gpus })
	r.CPUs = max(r.CPUs, int(devices.lowest(model.CPUsLabel)))
	if r.shape.memory > 0 {
		memory := float64(r.size.memoryPerCPU)*float64(r.CPUs) + float64(r.size.memoryPerGPU)*float64(r.shape.gpus)
		memory = min(memory, float64(devices.lowest(model.MemoryLabel))*31/32) // a host reserves more, and its total can change at a boot
		r.shape.memory = max(r.shape.memory, int64(memory)&^(1<<20-1))
	}
}

// place sets the size and the selector of the job. all is nil if they do not depend on the cluster.
func (r *submission) place(s *sbatchSettings, all inventory) {
	z := &r.size
	choice := chooseDevices(s, all, z)
	least, most := z.hostLimits(len(choice.listed))
	if r.array.indexes != nil {
		most = least
	}
	shape, err := z.fit(least, most, choice.left.gpusOfHosts())
	if err == nil && z.exclusive && choice.gpus && len(s.problems) == 0 {
		shape.gpus, err = choice.wholeHosts(shape)
	}
	switch {
	case len(s.problems) > 0:
	case err != nil:
		s.problems = append(s.problems, err)
	case shape.hosts > 1 && shape.gpus == 0:
		s.problems = append(s.problems, fmt.Errorf("a job without GPUs runs on one host, not on %d; add --gpus-per-node, or use --nodes=1", shape.hosts))
	case shape.hosts > 1 && r.array.indexes != nil:
		s.reject("array", fmt.Errorf("array members run on one host, not on %d; use --nodes=1, or call sbatch in a loop", shape.hosts))
	case choice.listed != nil && shape.hosts > len(choice.listed):
		s.reject("nodelist", fmt.Errorf("the job needs %d hosts; list all that it may use", shape.hosts))
	case shape.hosts < z.nodes.least:
		r.notes = append(r.notes, fmt.Sprintf("the job has only %s, so it uses %s instead of %d", textfmt.Count(z.tasks, "task"), textfmt.Count(shape.hosts, "host"), z.nodes.least))
	case shape.hosts > least && z.nodes.least == 0:
		r.notes = append(r.notes, fmt.Sprintf("no host has all the GPUs, so the job uses %d hosts with %d each; srun starts tasks on them", shape.hosts, shape.gpus))
	}
	for _, long := range []string{"ntasks-per-gpu", "cpus-per-gpu", "mem-per-gpu", "exclusive"} {
		lacksGPURequest := long != "exclusive" && !z.wantsGPUs()
		if s.has(long) && (shape.gpus == 0 || lacksGPURequest) {
			s.ignore("--%s (no GPU is requested)", long)
		}
	}
	r.shape, r.terms = shape, choice.terms
	r.CPUs = max(shape.cpus, 1) // and one for each task
	if r.Exclusive = z.exclusive && shape.gpus > 0; r.Exclusive {
		r.growToWholeHosts(choice.left)
	}
	r.Tasks, r.TasksPerNode, r.CPUsPerTask, r.GPUsPerTask = shape.tasks, z.tasksPerNode, z.cpusPerTask, z.gpusPerTask
	r.GPUsPerNode, r.GPUs, r.Partition = s.text("gpus-per-node"), s.text("gpus"), s.text("partition")
	r.MiBPerNode, r.MiBPerCPU = int(z.memory>>20), int(z.memoryPerCPU>>20)
	if z.wantsGPUs() {
		r.TasksPerGPU, r.CPUsPerGPU, r.MiBPerGPU = z.tasksPerGPU, z.cpusPerGPU, int(z.memoryPerGPU>>20)
	}
	if s.has("gpu-bind") { // srun would bind by them
		r.GPUsPerTask, r.TasksPerGPU = 0, 0
	}
}
