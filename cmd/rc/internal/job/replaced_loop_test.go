package job

import (
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/wire"
)

func TestOnlyTheSameProgramInAnUnbrokenLoopIsIndependent(t *testing.T) {
	for _, tc := range []struct {
		earlier, next string
		ages          []time.Duration // of the project's jobs, starting with the earlier one
		want          bool
	}{
		{"python train.py --lr 1", "python train.py --lr 2", []time.Duration{50, 25, 1}, true},
		{"python train.py --stage 1", "python train.py --stage 2", []time.Duration{600}, false},
		{"python train.py --stage 1", "python train.py --stage 2", []time.Duration{600, 1}, false},
		{"python train.py", "python train.py", []time.Duration{1}, false},
		{"uv run python train.py", "uv run python eval.py", []time.Duration{1}, false},
		{"python -m train", "python -m eval", []time.Duration{1}, false},
		{"python main.py train", "python main.py eval", []time.Duration{1}, false},
		{"yolo mode=train", "yolo mode=val", []time.Duration{1}, false},
		{"python train.py", "python train.py --lr 2 seed=3", []time.Duration{1}, true},
		{"python train.py", "python train.py --resume", []time.Duration{1}, false},
		{"python main.py --eval-steps 5", "python main.py --eval-steps 5 --eval-only", []time.Duration{1}, false},
		{"python main.py --config configs/train.yaml", "python main.py --config configs/eval.yaml", []time.Duration{1}, false},
		{"python train.py", "python train.py --ckpt_path last", []time.Duration{1}, false},
		{"python train.py", "python train.py resume=false --save-last data/resumes.csv", []time.Duration{1}, true},
		{"make train", "make eval", []time.Duration{1}, false},
		{"rc slurm batch train.sbatch", "rc slurm batch eval.sbatch", []time.Duration{1}, false},
	} {
		r := Cluster{Now: time.Now}.Track(t.Context(), "ann")
		r.Detached = true
		var all []mirror.Job
		for _, age := range tc.ages {
			all = append(all, mirror.Job{SubmittedMS: time.Now().Add(-age * time.Second).UnixMilli()})
		}
		earlier := &wire.Job{Command: strings.Fields(tc.earlier), SubmittedAt: time.UnixMilli(all[0].SubmittedMS)}
		if got := r.currentLoop(client.SubmitOptions{Command: strings.Fields(tc.next)}, all).includes(earlierJobOf(earlier)); got != tc.want {
			t.Errorf("%q, then %q, with jobs %d seconds old: independent is %v, want %v", tc.earlier, tc.next, tc.ages, got, tc.want)
		}
	}
}
