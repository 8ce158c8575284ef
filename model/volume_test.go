package model

import (
	"reflect"
	"strings"
	"testing"
)

func TestVolumesParseAndPrintConsistently(t *testing.T) {
	box := []string{"box"}
	for text, want := range map[string]Volume{
		"data=/nfs/data":           {Path: "data", Dir: "/nfs/data"},
		"./data/=box:~/sets/:ro":   {Path: "data", Hosts: box, Dir: "sets", Mode: VolumeReadOnly},
		"../my data=a,b:/x=1,2":    {Path: "../my data", Hosts: []string{"a", "b"}, Dir: "/x=1,2"},
		"out=box:{user}/o:outputs": {Path: "out", Hosts: box, Dir: "{user}/o", Mode: VolumeOutputs},
		"out=box:./outputs":        {Path: "out", Hosts: box, Dir: "outputs"},
	} {
		for _, input := range []string{text, want.String()} {
			if got, err := ParseVolume(input); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("ParseVolume(%q) = %#v, %v; want %#v", input, got, err, want)
			}
		}
	}
}

func TestInvalidVolumesAreRejected(t *testing.T) {
	for _, text := range []string{
		"data", "data=", "=/x", "data=box:", "data=:/x", "data=/x:rw", "data=box:/x:ro:outputs",
		".=/x", "../..=/x", "/=/x", ".git/hooks=/x:outputs", "sub/.RC=/x", `a\b=/x`, "a\n=/x",
		"../out=/x:outputs", "/out=/x:outputs", "data=a,a:/x", "data=a):/x",
		"data=/" + strings.Repeat("x", maxVolumePath),
	} {
		if v, err := ParseVolume(text); err == nil {
			t.Errorf("ParseVolume(%q) = %#v; want an error", text, v)
		}
	}
}

func TestEachUserNameExpandsToItsOwnPathElement(t *testing.T) {
	for name, want := range map[string]string{
		"ann.lee@example.org": "ann.lee@example.org", "..": "%2E.", "a/b": "a%2Fb", "a%2Fb": "a%252Fb", "é:": "%C3%A9%3A",
	} {
		if got := (Volume{Dir: "v/{user}/out"}).ForUser(name).Dir; got != "v/"+want+"/out" {
			t.Errorf("%q expands to %q; want the element %q", name, got, want)
		}
	}
}

func TestVolumesAreCheckedAgainstOtherOptions(t *testing.T) {
	for _, c := range []struct {
		volumes string
		spec    JobSpec
		want    string // part of the error
	}{
		{"data=a,b:/x data2=b:/y out=/z", JobSpec{Files: true, Results: []string{"."}}, ""},
		{"../data=/x", JobSpec{Bundle: &Bundle{}, Mirror: &Mirror{}}, ""},
		{"data=/x", JobSpec{}, "--sync"},
		{"../data=/x", JobSpec{Files: true}, "--mirror"},
		{"data/a=/x data=/y", JobSpec{Files: true}, "overlap"},
		{"data=a:/x out=b:/y", JobSpec{Files: true}, "no host"},
		{"out=/x", JobSpec{Files: true, Results: []string{"out/best"}}, "--results"},
		{"out=/x:outputs", JobSpec{Files: true, VolumeSubdir: "a-1/j-1/../../.."}, "subdirectory"},
	} {
		for text := range strings.FieldsSeq(c.volumes) {
			v, err := ParseVolume(text)
			if err != nil {
				t.Fatal(err)
			}
			c.spec.Volumes = append(c.spec.Volumes, v)
		}
		err := c.spec.checkVolumes()
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v; want %q", c.volumes, err, c.want)
		}
	}
}
