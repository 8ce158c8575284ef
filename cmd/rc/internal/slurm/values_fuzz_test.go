package slurm

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// FuzzHostList checks the limits of a host list, and that its names are a list of the same hosts.
func FuzzHostList(f *testing.F) {
	for _, list := range []string{
		"gpu[08-10,7],big", "r[1-2]n[0,5].site a\tb,", "n[9223372036854775807]", "n[1-300]m[1-300]", "n[[1]]",
		strings.Repeat("n", maxListedName-1) + "[9-10]",
	} {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		hosts, err := expandHosts(list)
		if err != nil {
			return
		}
		if len(hosts) > maxListedHosts {
			t.Fatalf("%q has %d names", list, len(hosts))
		}
		for _, host := range hosts {
			if host == "" || len(host) > maxListedName || strings.ContainsAny(host, "[], \n") {
				t.Fatalf("%q has the name %q of %d bytes", list, host, len(host))
			}
		}
		if again, err := expandHosts(strings.Join(hosts, ",")); err != nil || !slices.Equal(again, hosts) {
			t.Fatalf("%q is %.20q, which is read as %.20q, %v", list, hosts, again, err)
		}
	})
}

// FuzzRanges compares a range in a host list, in --array and in a job ID with a loop.
func FuzzRanges(f *testing.F) {
	f.Add(uint16(8), uint8(3), uint8(0), uint8(2))
	f.Add(uint16(0), uint8(0), uint8(6), uint8(0))
	f.Add(uint16(990), uint8(20), uint8(2), uint8(5))
	f.Fuzz(func(t *testing.T, start uint16, length, skipped, digits uint8) {
		first, last, step, width := int(start), int(start)+int(length), int(skipped)+1, int(digits%10)
		var hosts []string
		var indexes []int
		for n := first; n <= last; n++ {
			hosts = append(hosts, fmt.Sprintf("gpu%0*d.lab", width, n))
			if (n-first)%step == 0 {
				indexes = append(indexes, n)
			}
		}
		span := fmt.Sprintf("%0*d-%0*d", width, first, width, last)
		if got, err := expandHosts("gpu[" + span + "].lab"); err != nil || !slices.Equal(got, hosts) {
			t.Errorf("hosts %s: %q, %v; want %q", span, got, err, hosts)
		}
		if got, err := parseArray(fmt.Sprintf("%s:%d", span, step)); err != nil || !slices.Equal(got.indexes, indexes) {
			t.Errorf("array %s:%d: %v, %v; want %v", span, step, got, err, indexes)
		}
		ref, err := parseJobRef("7_[" + span + "%2]")
		for n := max(first-1, 0); n <= last+1; n++ {
			if want := first <= n && n <= last; err != nil || ref.tasks.Has(uint64(n)) != want {
				t.Fatalf("7_[%s] includes task %d: want %t; error %v", span, n, want, err)
			}
		}
	})
}

// FuzzArray checks the limits of --array, and that the ranges that rc prints name the same tasks.
func FuzzArray(f *testing.F) {
	for _, text := range []string{"1,4-20:2%3", "[0-9]", "3,1,1-2%9", "0-9999", "0-10000", "4000000", "1:2", "%"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := parseArray(text)
		if err != nil {
			return
		}
		size := len(a.indexes)
		if size == 0 || size > model.MaxMembers || a.atOnce < 0 || a.atOnce >= size {
			t.Fatalf("%q has %d tasks, %d of them at once", text, size, a.atOnce)
		}
		ranges := indexRanges(a.indexes)
		if again, err := parseArray(ranges); err != nil || !slices.Equal(again.indexes, a.indexes) {
			t.Fatalf("%q is printed as %q, which has other tasks; error %v", text, ranges, err)
		}
	})
}

// FuzzJobIDs checks that a list never selects all jobs by being empty, and that each ID has the
// number with which it starts.
func FuzzJobIDs(f *testing.F) {
	for _, list := range []string{"12,13_4 14_[1-3,7%2],15_*", "", ",", "0", "1.batch", "1_[2", "1_"} {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		refs, err := parseJobRefs(list)
		if err == nil && len(refs) == 0 {
			t.Fatalf("%q is accepted without an ID", list)
		}
		for _, ref := range refs {
			number, tasks, isMember := strings.Cut(ref.text, "_")
			if strings.TrimLeft(number, "0") != strconv.FormatUint(ref.number, 10) {
				t.Fatalf("%q has the number %d", ref.text, ref.number)
			}
			if whole := !isMember || tasks == "*"; whole != (ref.tasks == nil) {
				t.Fatalf("%q selects the tasks %v", ref.text, ref.tasks)
			}
		}
	})
}

// FuzzTimes compares --time with the six formats in Slurm's manual, and checks that printed times
// are read back.
func FuzzTimes(f *testing.F) {
	for _, text := range []string{"90", "1:01", "100:00:00", "2-3", "2-3:4", "2-03:04:05", "0", "3650-0", "3650-0:0:1", "1:2:3:4", "1-", "unlimited", "2026-03-31T14:00"} {
		f.Add(text)
	}
	formats := map[string][]float64{
		"N": {60}, "N:N": {60, 1}, "N:N:N": {3600, 60, 1},
		"N-N": {86400, 3600}, "N-N:N": {86400, 3600, 60}, "N-N:N:N": {86400, 3600, 60, 1},
	}
	digits := regexp.MustCompile(`[0-9]+`)
	f.Fuzz(func(t *testing.T, text string) {
		if at, err := parseStartTime(text); err == nil {
			if again, err := parseStartTime(at.Format("2006-01-02T15:04:05")); err != nil || again.Unix() != at.Unix() {
				t.Fatalf("--starttime %q is %v, which is read as %v, %v", text, at, again, err)
			}
		}
		units, valid := formats[digits.ReplaceAllString(strings.ReplaceAll(text, "N", "?"), "N")]
		var seconds float64
		for i, field := range digits.FindAllString(text, len(units)) {
			n, _ := strconv.ParseFloat(field, 64) // infinite if it is too large
			seconds += n * units[i]
		}
		unlimited := slices.Contains([]string{"-1", "INFINITE", "UNLIMITED"}, strings.ToUpper(text))
		valid = unlimited || (valid && seconds <= model.MaxDurationS)
		limit, err := parseTimeLimit(text)
		if valid != (err == nil) {
			t.Fatalf("--time %q: %v, %v; want valid = %t", text, limit, err, valid)
		}
		if !valid {
			return
		}
		if added := limit.Seconds() - seconds; added < 0 || added >= 60 || limit%time.Minute != 0 {
			t.Fatalf("--time %q: %v, want %v seconds rounded up to a minute", text, limit, seconds)
		}
		for _, printed := range []string{elapsedText(limit, false), elapsedText(limit, true)} {
			if again, err := parseTimeLimit(printed); err != nil || again != limit {
				t.Fatalf("%v is printed as %q, which is read as %v, %v", limit, printed, again, err)
			}
		}
	})
}

// FuzzOptionValues checks that each accepted value of an sbatch option is in range, and that its
// plainest spelling means the same.
func FuzzOptionValues(f *testing.F) {
	for _, text := range []string{
		"2-4", "500", "1.5G", "a100:2", "gres/gpu:v100", "gpu", "afterok:1:2_3,4,afterany:5", "B:USR1@90", "10@0",
		"docker://nvcr.io#nvidia/pytorch:24.01", "/data:/data/:ro,/scratch", "",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		checkValue(t, "nodes", text, parseHostRange, func(r hostRange) (string, bool) {
			return fmt.Sprintf("%d-%d", r.least, r.most), 1 <= r.least && r.least <= r.most && r.most <= wire.MaxAmount
		})
		checkValue(t, "gpus", text, parseGPUs, func(r gpuRequest) (string, bool) {
			return fmt.Sprintf("%s:%d", r.kind, r.count), 0 <= r.count && r.count <= wire.MaxAmount
		})
		checkValue(t, "gres", text, parseGres, func(r gpuRequest) (string, bool) {
			return fmt.Sprintf("gpu:%s:%d", r.kind, r.count), 0 <= r.count && r.count <= wire.MaxAmount
		})
		checkValue(t, "signal", text, parseSignalRequest, func(s signalRequest) (string, bool) {
			prefix := map[bool]string{true: "B:"}[s.batch]
			return fmt.Sprintf("%s%s@%.0f", prefix, s.name, s.before.Seconds()), s.before >= time.Second
		})
		checkValue(t, "dependency", text, parseDependency, func(d dependencyRequest) (string, bool) {
			var items []string
			for kind, ids := range map[string][]string{"afterok:": d.ok, "afterany:": d.any} {
				if ids != nil {
					items = append(items, kind+strings.Join(ids, ":"))
				}
			}
			return strings.Join(items, ","), (items == nil) == (text == "")
		})
		checkValue(t, "container-mounts", text, parseMounts, func(mounts []string) (string, bool) {
			return strings.ReplaceAll(strings.Join(mounts, ","), ":ro", "::ro"), len(mounts) == 1+strings.Count(text, ",")
		})
		if image, err := parseImage(text); err == nil && (image == "" || strings.Contains(image, "#")) {
			t.Errorf("--container-image=%q is the image %q", text, image)
		}
		if size, err := parseMemorySize(text); err == nil {
			mebibytes, notPlain := strconv.ParseInt(text, 10, 64)
			if size < 0 || (notPlain == nil && size>>20 != mebibytes) {
				t.Errorf("--mem=%q is %d bytes", text, size)
			}
		}
	})
}

// checkValue parses text, and then the spelling that format gives to the result.
func checkValue[T any](t *testing.T, long, text string, parse func(string) (T, error), format func(T) (spelling string, inRange bool)) {
	t.Helper()
	value, err := parse(text)
	if err != nil {
		return
	}
	spelling, inRange := format(value)
	if !inRange {
		t.Errorf("--%s=%q is out of range: %+v", long, text, value)
	}
	if again, err := parse(spelling); err != nil || fmt.Sprintf("%#v", again) != fmt.Sprintf("%#v", value) {
		t.Errorf("--%s=%q is %+v, but %q is %+v, %v", long, text, value, spelling, again, err)
	}
}
