package runner

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/jaxalloc"
)

// ofTaskHost reports whether tasks get a variable from their own host, and never from srun.
func ofTaskHost(name string) bool {
	switch name {
	case "RC_JOB_ID", "RC_HOLD_ID", "RC_JOB_TOKEN", "RC_JOB_MARK", "RC_LEASE_TOKEN", "RC_STOP_FILE", "RC_DEVICE", "RC_GPU_UUIDS", "RC_CPUS",
		"RC_MEMORY", "TMUX_TMPDIR", "SCREENDIR", "SLURM_STEP_GPUS", "CUDA_DEVICE_ORDER", batchSocketEnv:
		return true
	}
	return strings.HasSuffix(name, "_VISIBLE_DEVICES")
}

// words returns the command of the step.
func (s *stepStart) words() (command []string) {
	for _, word := range s.Command {
		command = append(command, string(word))
	}
	return command
}

// environment returns the variables of a task. host has those of the job inside, and bin is the directory of the
// commands of Slurm.
func (s *stepStart) environment(host variables, bin string, localID int) variables {
	env := variablesOf(s.Env)
	maps.DeleteFunc(env, func(name, _ string) bool { return ofTaskHost(name) })
	for name, value := range host {
		switch name {
		case "PET_MASTER_ADDR", "PET_MASTER_PORT", "PET_NNODES", "PET_NODE_RANK":
			if s.Alone {
				env[name] = value
			}
		default:
			if ofTaskHost(name) {
				env[name] = value
			}
		}
	}
	env.useDefaultsOf(host)
	jaxalloc.FollowScripts(env, s.words(), ".", filepath.Clean)
	hostenv.UseSetupOf(host, env, env[hostenv.SetupEnv])
	env.setHostname()
	if gpus := s.gpus(host); gpus != "" {
		env["SLURM_STEP_GPUS"] = gpus
	}
	task := s.Tasks[localID]
	env["PATH"] = bin + ":" + cmp.Or(env["PATH"], host["PATH"])
	env["SLURM_PROCID"], env["SLURM_LOCALID"] = strconv.Itoa(task.ID), strconv.Itoa(localID)
	if task.Bound {
		bindGPUs(env, task.GPUs)
	}
	if task.Bound && !s.InScript {
		delete(env, processesEnv)
		if len(task.GPUs) > 1 {
			env[processesEnv] = strconv.Itoa(len(task.GPUs))
		}
	}
	return env
}

// gpus returns the list of the GPUs that the tasks of this host see together.
func (s *stepStart) gpus(host variables) string {
	lists := maps.Clone(host)
	if s.Tasks[0].Bound {
		var positions []int
		for _, task := range s.Tasks {
			positions = append(positions, task.GPUs...)
		}
		slices.Sort(positions)
		bindGPUs(lists, slices.Compact(positions))
	}
	return cmp.Or(lists["CUDA_VISIBLE_DEVICES"], lists["ROCR_VISIBLE_DEVICES"])
}

// bindGPUs reduces the lists of GPUs to those at some positions.
func bindGPUs(env variables, positions []int) {
	for _, name := range []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "RC_GPU_UUIDS"} {
		if env[name] == "" {
			continue
		}
		var own []string
		for all, i := strings.Split(env[name], ","), 0; i < len(positions) && positions[i] < len(all); i++ {
			own = append(own, all[positions[i]])
		}
		env[name] = strings.Join(own, ",")
	}
}
