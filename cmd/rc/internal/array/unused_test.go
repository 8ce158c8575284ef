package array

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAParameterIsUnusedIfJobsDifferOnlyInIt(t *testing.T) {
	const table = "label,model,lr\nbase,vit,1\nfast,vit,2\nold,resnet,1\n"
	for _, c := range []struct{ name, list, table, command, source, want string }{
		{name: "a placeholder", list: "1,2", command: "train --seed={seed}"},
		{name: "no use", list: "1,2", command: "train --seed 1", source: "seed = 1", want: "seed"},
		{name: "the variable in the command", list: "1,2", command: "train $RC_EACH_SEED"},
		{name: "the variable in a source file", list: "1,2", command: "train", source: `os.environ["RC_EACH_SEED"]`},
		{name: "a computed variable", list: "1,2", command: "train", source: `os.environ["RC_EACH_" + name]`},
		{name: "the index", list: "1,2", table: table, command: "train", source: "RC_ARRAY_INDEX"},
		{name: "one value", list: "1", command: "train"},
		{name: "a label", table: table, command: "train {model} {lr}"},
		{name: "only the label", table: table, command: "train configs/{label}.yaml"},
		{name: "a column in a source file", table: table, command: "train {model}", source: "RC_EACH_LR"},
		{name: "a forgotten column", table: table, command: "train {model}", want: "label lr"},
		{name: "a list beside a table", list: "1,2", table: table, command: "train {label}", want: "seed"},
	} {
		var e Each
		dir := t.TempDir()
		err := os.WriteFile(filepath.Join(dir, "train.py"), []byte(c.source), 0o600)
		if c.table != "" && err == nil {
			err = e.AddTable("table", strings.NewReader(c.table))
		}
		if c.list != "" && err == nil {
			err = e.AddList("seed", c.list)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if unused := e.FindUnused(strings.Fields(c.command), dir); unused != nil {
			got = strings.Join(unused.Names, " ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAScriptWithoutAnExtensionIsSearchedInTheSentDirectory(t *testing.T) {
	var e Each
	dir := t.TempDir()
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "train"), []byte("echo $RC_EACH_SEED"), 0o600), e.AddList("seed", "1,2")); err != nil {
		t.Fatal(err)
	}
	if unused := e.FindUnused([]string{"sh", "train"}, dir); unused != nil {
		t.Errorf("%v is unused, although the script reads it", unused.Names)
	}
}

func TestTheWayPastAnUnusedParameterOverridesNoSpecialVariable(t *testing.T) {
	t.Setenv("DATASET", "x")
	for name, want := range map[string]string{
		"lr": " LR={lr}", "path": " SWEEP_PATH={path}", "rank": " SWEEP_RANK={rank}", "dataset": " SWEEP_DATASET={dataset}",
	} {
		err := (&Unused{Names: []string{"label", name}}).Refusal(func(name, value string) string { return name + "=" + value })
		if !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %q, want it to end with %q", err, want)
		}
	}
}
