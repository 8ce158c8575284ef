package browser

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

const (
	h200 = "NVIDIA H200"

	faultyDevice = "dgx-h100-rack12-03:gpu7"
	drainedHost  = "a100-inference-lab-building-07"

	// The selectors of the hosts of the day.
	onH200, onH100, onA100 = "vram>=100G", "vram=81559M", "vram=40960M"
)

var dayHosts = []labHost{
	{"gpu-node-01", 8, h200, 143771},
	{"gpu-node-02", 8, h200, 143771},
	{"dgx-h100-rack12-03", 8, "NVIDIA H100 80GB HBM3", 81559},
	{drainedHost, 8, "NVIDIA A100-SXM4-40GB", 40960},
}

// work is a job of the day, or without a command a hold, whose reason is its name. Times are in hours.
type work struct {
	ago, takes, limit float64
	who, name, on     string
	gpus              uint32 // more than 8 are on two hosts
	command           string
}

const (
	pretrain   = "torchrun --nnodes=2 --nproc-per-node=8 pretrain.py --config configs/7b.yaml --data /data/corpus/2026-03 --resume auto"
	finetune   = "accelerate launch finetune.py --base /models/7b --lora-rank 64 --output runs/lora-64"
	detector   = "torchrun --nproc-per-node=8 -m detection.train --config configs/detr-large.yaml"
	asr        = "python -m asr.train --manifest /data/speech/train.jsonl --precision bf16"
	evaluation = "python evaluate.py --checkpoint runs/lora-64/last.pt --suite full"
	gpuTests   = "pytest -m gpu tests/"

	failing = "detector-fp8" // the name of the job that fails
	sweep   = "lr-sweep"     // and that of the array
	idle    = "notebook for the demo"
)

var dayWork = []work{
	{23, 14.4, 16, "nlp-research", "pretrain-7b", onH200, 16, pretrain},
	{22, 11, 12, "speech", "asr-base", onH100, 8, asr},
	{20, 9.5, 12, "vision", "embed-images", onA100, 4, "python embed.py --shards 0-511"},
	{11.5, 1, 2, "ci", "nightly", onA100, 2, gpuTests},
	{10.6, 4.2, 6, "speech", "asr-distill", onH100, 4, asr + " --teacher runs/asr-base"},
	{10, 1.6, 2, "ann", "eval-base", onH100, 2, evaluation},
	{10, 5, 6, "bob", "quantize", onA100, 4, "python quantize.py --bits 4 /models/7b"},
	{9, 2.4, 4, "ann", "profiling the data loader", onA100, 1, ""},
	{8.5, 2.4, 8, "vision", failing, onH200, 8, detector + " --fp8"},
	{8.3, 3, 4, "ann", "lora-32", onH200, 4, strings.ReplaceAll(finetune, "64", "32")},
	{8, 2.6, 4, "bob", "debugging NCCL timeouts", onH200, 2, ""},
	{7.5, 0.7, 1, "ci", "", onH200, 1, gpuTests},
	{7.4, 2.8, 4, "bob", "", onH100, 2, "python bench_attention.py --lengths 4096,16384,65536"},
	{6, 30, 0, "speech", "asr-large", onH100, 4, asr + " --size large"},
	{5.2, 3.6, 4, "vision", "detector", onH200, 8, detector},
	{5, 3.3, 4, "ann", "lora-16", onH200, 4, strings.ReplaceAll(finetune, "64", "16")},
	{4.5, 1, 2, "ci", "", onH200, 2, gpuTests},
	{4.4, 5, 6, "ann", "lora-64", onA100, 4, finetune},
	{3.6, 0.9, 1.5, "ann", sweep, onH100, 1, "python train.py --lr {lr} --seed {seed}"},
	{3, 4, 4, "bob", idle, onA100, 1, ""},
	{2.6, 3.5, 4, "nlp-research", "pretrain-7b", onH200, 16, pretrain},
	{1.2, 5, 6, "vision", "detector", onH200, 8, detector + " --resume last"},
	{0.7, 1, 2, "bob", "reproducing an OOM", onH200, 2, ""},
	{0.3, 1, 1, "ci", "", onA100, 2, gpuTests},
}

func hours(h float64) time.Duration { return time.Duration(h * float64(time.Hour)) }

func (w work) submit() *command.JobEnqueue {
	job := model.JobSpec{Submitter: w.who, Selector: w.on, MaxRuntimeS: int64(hours(w.limit) / time.Second)}
	if w.gpus > 8 {
		job.Hosts, job.Count = 2, w.gpus/2
	} else if w.gpus > 1 {
		job.Count = w.gpus
	}
	if w.command == "" {
		job.Kind, job.Note = model.KindHold, w.name
	} else {
		job.Name, job.Command, job.Cwd, job.Env = w.name, strings.Fields(w.command), "/home/"+w.who+"/project", map[string]string{"WANDB_MODE": "offline"}
	}
	enqueue := &command.JobEnqueue{Jobs: []model.JobSpec{job}}
	if w.name == sweep {
		enqueue.AtOnce = 3
		enqueue.Each = []model.Axis{{Name: "lr", Values: []string{"1e-3", "3e-4", "1e-4", "3e-5"}}, {Name: "seed", Values: strings.Fields("0 1 2 3 4 5")}}
	}
	return enqueue
}

// dayLab is a day of a team with four hosts: dayWork, a fault, a drained host and an idle hold. For the
// page of the usage, some of that work has also run on the days before.
func dayLab(t testing.TB) *lab {
	t.Helper()
	const past = 12 * 24 * time.Hour
	l := emptyLab(t, dayHosts, past)
	l.enableFeatures(t)
	l.must(t, &command.ConfigSet{Settings: []command.Setting{{Name: "idle_after_ms", Value: time.Hour.Milliseconds()}}})
	l.runtime = func(j *model.Job) time.Duration {
		var last work // of those that have been submitted with this name
		for _, w := range dayWork {
			submitted := time.UnixMilli(j.SubmittedAtMS)
			if w.who == j.Submitter && w.name == j.Name+j.Note && time.Since(submitted)%(24*time.Hour) < hours(w.ago)+2*labStep {
				last = w
			}
		}
		if j.InArray() {
			return hours(last.takes * (0.7 + float64(j.Number%4)/5))
		}
		return hours(last.takes)
	}
	l.fails = func(j *model.Job) bool { return j.Name == failing || (j.InArray() && j.Number%7 == 0) }
	for ago := past - labStep; ago >= 0; ago -= labStep {
		l.step(t, func() {
			daysAgo := int(ago / (24 * time.Hour))
			due := func(h float64) bool { return ago%(24*time.Hour) == hours(h).Round(labStep) }
			for i, w := range dayWork {
				repeatsThatDay := w.ago > 7 && (i+daysAgo)%(2+daysAgo%3) != 0
				if due(w.ago) && (daysAgo == 0 || repeatsThatDay) {
					l.must(t, w.submit())
				}
			}
			switch {
			case daysAgo > 0:
			case due(2.4):
				l.must(t, &command.DeviceFault{Device: faultyDevice, Detail: "XID 79: the GPU has fallen off the bus"})
			case due(1.5):
				l.must(t, &command.HostDrain{Host: drainedHost, By: "ops", Reason: "replacing a power supply", DeadlineMS: new(hours(3).Milliseconds())})
			}
		})
	}
	hold := l.find(t, "the idle hold", func(j *model.Job) bool { return j.Note == idle })
	l.must(t, &command.Sweep{EpochMS: past.Milliseconds(), Idle: []model.IdleJob{{JobRef: model.JobRef{Job: hold.Number, Lease: hold.Lease}, IdleMS: hours(0.6).Milliseconds()}}})
	for i := range 40 { // routine entries at the end of the log
		h := dayHosts[i%len(dayHosts)]
		labels := append(h.labels(), model.KV{Key: "vram_free", Value: strconv.Itoa(9000+i) + "M"})
		l.must(t, &command.LabelsReplace{Host: h.name, Instance: "i-" + h.name, Source: model.Detected, Sets: []model.DeviceLabels{{Name: "gpu0", Labels: labels}}})
	}
	return l
}

// find returns the newest job with a property.
func (l *lab) find(t testing.TB, what string, has func(*model.Job) bool) *model.Job {
	t.Helper()
	view := l.machine.View()
	all := slices.Concat(slices.Collect(view.EndedAfter(0)), view.Active(), slices.Collect(view.AllQueued()))
	if all = slices.DeleteFunc(all, func(j *model.Job) bool { return j.Rank > 0 || !has(j) }); len(all) == 0 {
		t.Fatalf("%s is missing", what)
	}
	return slices.MaxFunc(all, func(a, b *model.Job) int { return int(a.Number) - int(b.Number) })
}

// dayPaths returns the address of each page of dayLab by name.
func (l *lab) dayPaths(t testing.TB) map[string]string {
	t.Helper()
	pages := l.paths(t)
	delete(pages, "overview of 24 hours")
	for name, has := range map[string]func(*model.Job) bool{
		"job-16":   func(j *model.Job) bool { return j.Hosts == 2 && j.State == model.JobRunning },
		"failed":   func(j *model.Job) bool { return j.Name == failing },
		"queued":   func(j *model.Job) bool { return j.State == model.JobQueued && j.Count == 8 },
		"held":     func(j *model.Job) bool { return j.Note == idle },
		"released": func(j *model.Job) bool { return j.Kind == model.KindHold && j.State.Terminal() },
	} {
		pages[name] = "/jobs/" + l.find(t, fmt.Sprintf("the job of the page %q", name), has).ID()
	}
	pages["storage"], pages["host-disks"] = "/storage", "/hosts/"+dayHosts[0].name
	pages["drain"] = "/hosts/" + dayHosts[0].name + "/drain"
	pages["hour"] = "/?back=1h"
	pages["sweep"] = "/arrays/" + model.ArrayID(l.find(t, "the array", (*model.Job).InArray).Array)
	pages["device"], pages["host"], pages["error"] = "/devices/"+faultyDevice, "/hosts/"+drainedHost, missing
	return pages
}
