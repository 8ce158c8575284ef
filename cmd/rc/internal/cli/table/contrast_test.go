package table

import (
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestShortCommandsKeepWhatDiffers(t *testing.T) {
	const train = "python train.py --config configs/base.yaml --epochs 90 "
	for _, c := range []struct {
		commands []string
		columns  int
		want     []string // in each one
	}{
		{[]string{train + "--seed 1", train + "--seed 2"}, 20, []string{"train.py…--seed 1", "train.py…--seed 2"}},
		{[]string{train + "--lr 1e-3 --seed 1", train + "--lr 1e-3 --seed 2", train + "--lr 1e-4 --seed 1"}, 20, []string{"--lr 1e-3 --seed 1", "--lr 1e-3 --seed 2", "--lr 1e-4"}},
		{[]string{"/opt/conda/envs/torch/bin/python train.py", "/opt/conda/envs/torch/bin/python eval.py"}, 20, []string{"python train.py", "python eval.py"}},
		{[]string{"./run --config=configs/experiments/vision/small.yaml -v", "./run --config=configs/experiments/vision/large.yaml -v"}, 20, []string{"small.yaml", "large.yaml"}},
		{[]string{"sweep: " + train + "--seed 1", "sweep: " + train + "--seed 2"}, 20, []string{"sweep:…--seed 1", "sweep:…--seed 2"}},
		{[]string{train + "--model large", train + "--seed 2"}, 20, []string{"--model large", "--seed 2"}},
		{[]string{train + "--resume", strings.TrimSpace(train)}, 20, []string{"--resume", "90"}},
		{[]string{"x " + strings.Repeat("学", 30) + "习b", "x " + strings.Repeat("学", 30) + "率b"}, 12, []string{"习b", "率b"}},
		{[]string{train, train, "bash other.sh --with a long list of arguments"}, 20, []string{"python train.py --c…", "python train.py --c…", "bash other.sh --wit…"}},
	} {
		all := newContrast(c.commands)
		for i, command := range c.commands {
			if got := all.command(command, c.columns); !strings.Contains(got, c.want[i]) || widthOf(got) > c.columns {
				t.Errorf("%q: %q, want %q in %d columns", command, got, c.want[i], c.columns)
			}
		}
	}
}

func TestShortHostsKeepWhatDiffers(t *testing.T) {
	for _, c := range [][][2]string{
		{{"gpu-node-01", "gpu-no…01"}, {"gpu-node-02", "gpu-no…02"}},
		{{"gpu-node-17.cluster.example.org", "gpu-n…17…"}},
		{{"training-east-01", "t…east-01"}, {"training-west-01", "t…west-01"}},
		{{"workstation-of-ann", "works…ann"}, {"workstation-of-bob", "works…bob"}, {"box", "box"}},
	} {
		var names []string
		for _, host := range c {
			names = append(names, host[0])
		}
		for _, host := range c {
			if got := newContrast(names).host(host[0], 9); got != host[1] {
				t.Errorf("%s: %q, want %q", host[0], got, host[1])
			}
		}
	}
}

func TestAnyShortTextIsValidAndFits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(rapid.StringMatching(`(aaaa aaaa|-a|[ab /=:.学习é1]){1,30}`), 1, 6).Draw(t, "texts")
		columns := rapid.IntRange(minHost, 30).Draw(t, "columns")
		c := newContrast(texts)
		for _, text := range texts {
			for _, got := range []string{c.command(text, columns), c.host(text, columns)} {
				if !utf8.ValidString(got) || widthOf(got) > columns || (widthOf(text) <= columns && got != text) {
					t.Fatalf("%q: %q", text, got)
				}
			}
		}
	})
}
