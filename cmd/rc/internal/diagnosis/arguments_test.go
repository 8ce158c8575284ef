package diagnosis

import (
	"strings"
	"testing"

	"rcd/model"
)

const noSamples = "ValueError: num_samples should be a positive integer value, but got num_samples=0"

var laptop = machine{files: strings.Fields(`train.py data/x ../datasets/pets/cat.jpg ../datasets/pets/labels.csv ../runs/1/ ../notes.txt
	../mounted/x ../partly/a/ ../partly/b/x ../Documents/sets/pets/ ../Documents/a.csv ../.ssh/id_rsa ../.cache/huggingface/ ../venv/bin/activate
	../secrets/gcp.json ../cloud/server.pem ../cloud/account.json /mnt/sets/pets/ /mnt/a.csv /home/bob/sets/ /tmp/x/ /tmp/a.csv /dev/null
	/usr/share/dict/words /etc/ssl/ /var/tmp/x/ /private/tmp/x/`)}

func TestALocalPathInTheArgumentsGetsAVolume(t *testing.T) {
	for command, want := range map[string]string{
		"train --data-dir ../datasets/pets":               "../datasets",
		"train --data-dir=../datasets/pets/":              "../datasets",
		"train key=../datasets/pets":                      "../datasets",
		"train +data.roots=[data,../datasets/pets]":       "../datasets",
		"train ../datasets/pets/labels.csv":               "../datasets",
		"train '../datasets/pets/*.jpg'":                  "../datasets",
		"train --tokenizer /home/ann/datasets/pets":       "../datasets",
		"train --data=~/datasets/pets":                    "../datasets",
		"train $HOME/datasets/pets":                       "../datasets",
		"cd data && train ../../datasets":                 "../datasets",
		"train --out ../runs --dropout 0.1 ../datasets":   "../datasets",
		"train /mnt/sets/pets":                            "/mnt/sets/pets",
		"train /home/bob/sets":                            "/home/bob/sets",
		"train ../partly/b":                               "../partly/b",
		"train ../Documents/sets/pets":                    "../Documents/sets",
		"train data ../yolo/data /home/ann/yolo/data":     "",
		"train ../absent":                                 "",
		"train ../mounted/x /home/ann/mounted ~/mounted":  "",
		"train ../partly":                                 "",
		"train --output-dir ../runs/1 --logdir=../runs":   "",
		"train hydra.run.dir=../runs > ../runs/1":         "",
		"mkdir -p ../runs; train":                         "",
		"train /dev/null /usr/share/dict/words /etc/ssl":  "",
		"train /tmp /tmp/x /tmp/a.csv /var/tmp/x":         "",
		"train /private/tmp/x":                            "",
		"train / /home /home/bob /mnt /mnt/a.csv":         "",
		"train .. ~ ~/ /home/ann ../notes.txt '../*.txt'": "",
		"train ../Documents ../Documents/a.csv":           "",
		"train ~/.ssh/id_rsa ../.cache/huggingface":       "",
		"train ../secrets/gcp.json ../cloud/server.pem":   "",
		"train --credentials ../cloud/account.json":       "",
		"train --auth ../cloud/account.json":              "",
		"train --env-file ../cloud/account.json":          "",
		"train --service_account ../cloud/account.json":   "",
		"train --authors ../datasets/pets":                "../datasets",
		"train ../venv/bin/activate":                      "",
		"train ../to-home ../to-keys ../to-project":       "",
	} {
		f := failed(command, raised("<module>", noSamples))
		f.Job.Volumes = model.Volumes{{Path: "../mounted"}, {Path: "../partly/a"}}
		f.Files = map[string]File{
			home + "/to-home":    {Exists: true, IsDir: true, Target: home},
			home + "/to-keys":    {Exists: true, IsDir: true, Target: "/mnt/sets/pets", Credential: true},
			home + "/to-project": {Exists: true, IsDir: true, Target: root + "/data"},
		}
		if d := laptop.diagnose(f); d.MountPoint != want || (want != "" && d.Cause != OutsideArgument) {
			t.Errorf("%s: got %q, want a volume at %q", command, summary(d), want)
		}
	}
}

func TestAnArgumentIsBlamedOnlyIfItsLackCanExplainTheError(t *testing.T) {
	for log, want := range map[string]Cause{
		"":                                    OutsideArgument,
		"no images\n":                         OutsideArgument,
		"ZeroDivisionError: division by zero": OutsideArgument,
		"AttributeError: 'NoneType' object has no attribute 'shape'":         OutsideArgument,
		"RuntimeError: Dataset not found. You can use download=True":         OutsideArgument,
		"FileNotFoundError: No such file or directory: 'labels.csv'":         OutsideArgument,
		"cat: /home/ann/datasets/pets/new.csv: No such file or directory":    OutsideArgument,
		"ModuleNotFoundError: No module named 'apex'\n" + noSamples:          OutsideArgument,
		"loss 0.25\nAssertionError: ../datasets/pets is empty":               OutsideArgument,
		"loss 0.25\nAssertionError":                                          NoCause,
		"ModuleNotFoundError: No module named 'apex'":                        Packages,
		"FileNotFoundError: No such file or directory: 'config.yaml'":        NoCause,
		"NameError: name 'x' is not defined":                                 NoCause,
		"SyntaxError: invalid syntax":                                        NoCause,
		"train.py: error: unrecognized arguments: --data ../datasets/pets":   NoCause,
		"sh: 1: train: not found":                                            NoCause,
		"torch.OutOfMemoryError: CUDA out of memory":                         NoCause,
		"OSError: [Errno 28] No space left on device":                        NoCause,
		"TypeError: fit() got an unexpected keyword argument 'epochs'":       NoCause,
		"RuntimeError: mat1 and mat2 shapes cannot be multiplied (1x2, 3x4)": NoCause,
	} {
		if got := laptop.diagnose(failed("train --data ../datasets/pets", log)).Cause; got != want {
			t.Errorf("%q: got %q, want %q", log, got, want)
		}
	}
}

func TestAnArgumentIsBlamedOnlyIfTheJobRanWithoutIt(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Facts)
		want   Cause
		flag   string
	}{
		{"a variable", func(f *Facts) { f.Job.Command, f.Job.Env = nil, map[string]string{"DATA": "../datasets"} }, OutsideArgument, ""},
		{"env", func(f *Facts) { f.Job.Command = []string{"env", "DATA=../datasets", "train"} }, OutsideArgument, ""},
		{"a subdirectory", func(f *Facts) { f.Job.Cwd, f.Job.Command = "src", []string{"train", "../../datasets"} }, OutsideArgument, ""},
		{"no mirror", func(f *Facts) { f.Job.Mirror = nil }, OutsideArgument, "--mirror"},
		{"another home", func(f *Facts) { f.Job.Mirror.Home, f.Job.Command = "", []string{"train", "~/datasets"} }, OutsideArgument, "--mirror-home"},
		{"another account on this machine", func(f *Facts) { f.OnThisMachine = true }, OutsideArgument, ""},
		{"the same account on this machine", func(f *Facts) { f.OnThisMachine, f.AsSubmitter = true, true }, NoCause, ""},
		{"success", func(f *Facts) { f.Job.State = model.JobSucceeded.String() }, NoCause, ""},
		{"a failed setup", func(f *Facts) { f.Job.SetupFailed = true }, NoCause, ""},
		{"the host's memory", func(f *Facts) { f.Job.Code = model.EndOutOfMemory.String() }, NoCause, ""},
		{"an unknown project", func(f *Facts) { f.Root = "" }, NoCause, ""},
	} {
		f := failed("train ../datasets/pets", noSamples)
		c.change(&f)
		if d := laptop.diagnose(f); d.Cause != c.want || d.NeedsFlag != c.flag {
			t.Errorf("%s: got %+v, want %q and the flag %q", c.name, d, c.want, c.flag)
		}
	}
}
