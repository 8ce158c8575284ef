package slurm

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// wholeNumber parses digits, up to a limit.
func wholeNumber(text string, limit int) (n int, ok bool) {
	u, err := strconv.ParseUint(text, 10, 31)
	return int(u), err == nil && int(u) <= limit
}

// parseAmount parses a number of hosts, tasks or CPUs.
func parseAmount(text string) (int, error) {
	if n, ok := wholeNumber(text, wire.MaxAmount); ok && n > 0 {
		return n, nil
	}
	return 0, fmt.Errorf("invalid number; use a value from 1 to %d", wire.MaxAmount)
}

// hostRange is a value of --nodes.
type hostRange struct{ least, most int }

func parseHostRange(text string) (hostRange, error) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	least, err := parseAmount(from)
	most, errMost := parseAmount(to)
	if err != nil || errMost != nil || most < least {
		return hostRange{}, errors.New("invalid number of hosts; use a value such as 2, or a range such as 2-4")
	}
	return hostRange{least, most}, nil
}

// parseTimeLimit parses a value of --time. 0 is no limit. As in Slurm, seconds are rounded up to a minute.
func parseTimeLimit(text string) (time.Duration, error) {
	if slices.Contains([]string{"-1", "INFINITE", "UNLIMITED"}, strings.ToUpper(text)) {
		return 0, nil
	}
	invalid := errors.New("invalid time; write MINUTES, MINUTES:SECONDS, HOURS:MINUTES:SECONDS or DAYS-HOURS[:MINUTES[:SECONDS]]")
	fields, units := strings.Split(text, ":"), []int64{60, 1}
	if days, hours, ok := strings.Cut(fields[0], "-"); ok {
		fields, units = append([]string{days, hours}, fields[1:]...), []int64{24 * 3600, 3600, 60, 1}
	} else if len(fields) > 2 {
		units = []int64{3600, 60, 1}
	}
	if len(fields) > len(units) {
		return 0, invalid
	}
	var seconds int64
	for i, field := range fields {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil {
			return 0, invalid
		}
		seconds += int64(n) * units[i]
	}
	if seconds > model.MaxDurationS {
		return 0, errors.New("this is more than 10 years; write 0 for no limit")
	}
	return time.Duration((seconds+59)/60) * time.Minute, nil
}

// parseMemorySize parses a size in bytes. Without a unit, it is in MiB.
func parseMemorySize(text string) (int64, error) {
	if strings.Trim(text, "0123456789") == "" {
		text += "M"
	}
	bytes, err := typed.Size(text)
	if err != nil || bytes < 0 || !strings.ContainsAny(text, "KMGTPkmgtp") {
		return 0, errors.New("invalid size; use a value such as 500M or 64G")
	}
	return bytes, nil
}

// gpuRequest is a number of GPUs, and their type or "".
type gpuRequest struct {
	kind  string
	count int
}

// parseGPUs parses [TYPE:]N, or a type alone.
func parseGPUs(text string) (gpuRequest, error) {
	if strings.Contains(text, ",") {
		return gpuRequest{}, errors.New("a job cannot request separate counts per GPU type; give one count, and allow types with --constraint='a|b'")
	}
	kind, count, both := strings.Cut(text, ":")
	if !both && strings.Trim(text, "-0123456789") == "" {
		kind, count = "", text
	} else if !both {
		count = "1"
	}
	n, ok := wholeNumber(count, wire.MaxAmount)
	if !ok {
		return gpuRequest{}, errors.New("invalid number of GPUs; use a value such as 2, or a100:2 with a type")
	}
	return gpuRequest{kind, n}, nil
}

// parseGres parses a value of --gres.
func parseGres(text string) (request gpuRequest, err error) {
	if text == "" || strings.EqualFold(text, "none") {
		return gpuRequest{}, nil
	}
	var gpus []string
	for item := range strings.SplitSeq(text, ",") {
		switch name, rest, more := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(item, "gres:"), "gres/"), ":"); {
		case strings.EqualFold(name, "shard"), strings.EqualFold(name, "mps"):
			return gpuRequest{}, fmt.Errorf("batch jobs get whole GPUs; replace %.40q with gpu:1, or share a GPU with rc run --vram SIZE", item)
		case !strings.EqualFold(name, "gpu"):
			return gpuRequest{}, fmt.Errorf("the only resource is gpu[:TYPE][:N]; remove %.40q, or select a label with --constraint", item)
		case more:
			gpus = append(gpus, rest)
		default:
			gpus = append(gpus, "1")
		}
	}
	return parseGPUs(strings.Join(gpus, ","))
}

// arrayRequest is a value of --array.
type arrayRequest struct {
	indexes []int // ascending, each once
	atOnce  int
}

func parseArray(text string) (a arrayRequest, err error) {
	const maxIndex = 4_000_000 // that of Slurm
	invalid := fmt.Errorf("invalid indexes; write numbers up to %d and ranges, such as 1,4-20:2, and %%K for at most K concurrent jobs", maxIndex)
	text, limit, limited := strings.Cut(text, "%")
	if limited {
		if a.atOnce, limited = wholeNumber(limit, maxIndex); !limited {
			return a, invalid
		}
	}
	indexes, listed := map[int]bool{}, 0
	for item := range strings.SplitSeq(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"), ",") {
		item, by, stepped := strings.Cut(item, ":")
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}
		if !stepped {
			by = "1"
		}
		first, okFirst := wholeNumber(from, maxIndex)
		last, okLast := wholeNumber(to, maxIndex)
		step, okStep := wholeNumber(by, maxIndex)
		allNumbers := okFirst && okLast && okStep
		stepWithoutRange := stepped && !isRange
		if !allNumbers || last < first || step == 0 || stepWithoutRange {
			return a, invalid
		}
		for i := first; i <= last; i += step {
			const overlaps = 10 // how often ranges can repeat the largest array
			indexes[i] = true
			if listed++; len(indexes) > model.MaxMembers || listed > overlaps*model.MaxMembers {
				return a, fmt.Errorf("an array can have at most %d jobs; submit several arrays", model.MaxMembers)
			}
		}
	}
	if a.indexes = slices.Sorted(maps.Keys(indexes)); a.atOnce >= len(a.indexes) {
		a.atOnce = 0
	}
	return a, nil
}

// dependencyRequest is a value of --dependency, with the IDs of Slurm.
type dependencyRequest struct{ ok, any []string }

func parseDependency(text string) (d dependencyRequest, err error) {
	if text == "" {
		return d, nil
	}
	if strings.Contains(text, "?") {
		return d, errors.New("a job cannot wait for just one of several dependencies; use commas to wait for all")
	}
	list := &d.any // for an ID without a kind
	for item := range strings.SplitSeq(text, ",") {
		ids := strings.Split(item, ":")
		switch kind := strings.ToLower(ids[0]); kind {
		case "afterok":
			list, ids = &d.ok, ids[1:]
		case "afterany":
			list, ids = &d.any, ids[1:]
		case "afternotok":
			return d, errors.New("afternotok is not supported; use afterany, and read the result with sacct in the script")
		case "aftercorr":
			return d, errors.New("aftercorr is not supported; use afterok with the whole array, or with ID_INDEX")
		case "singleton":
			return d, errors.New("singleton is not supported; use afterany with the ID that --parsable prints, or --array=LIST%1")
		default:
			if strings.Trim(kind, "0123456789_*") != "" {
				return d, fmt.Errorf("%.40q is not supported; use afterok:ID or afterany:ID", kind)
			}
		}
		if len(ids) == 0 || slices.Contains(ids, "") {
			return d, errors.New("an ID is missing; check that the earlier sbatch --parsable succeeded")
		}
		*list = append(*list, ids...)
	}
	return d, nil
}

// signalRequest is a value of --signal.
type signalRequest struct {
	name   string // without SIG
	before time.Duration
	batch  bool
}

func parseSignalRequest(text string) (s signalRequest, err error) {
	if prefix, rest, ok := strings.Cut(text, ":"); ok {
		if !strings.EqualFold(prefix, "B") {
			return s, errors.New("the only prefix is B:, because there are no reservations; write [B:]SIGNAL[@SECONDS]")
		}
		s.batch, text = true, rest
	}
	name, ahead, timed := strings.Cut(text, "@")
	seconds := 60
	if timed {
		if seconds, timed = wholeNumber(ahead, 65535); !timed {
			return s, errors.New("invalid time after @; write seconds, up to 65535")
		}
	}
	grace, err := model.ParseGraceSignal(name)
	s.name, s.before = strings.TrimPrefix(model.SignalName(uint8(grace.Signal)), "SIG"), time.Duration(max(seconds, 1))*time.Second
	return s, err
}

// parseMailTypes reports whether a value of --mail-type requests any message.
func parseMailTypes(text string) (wanted bool, err error) {
	for kind := range strings.SplitSeq(strings.ToUpper(text), ",") {
		switch kind {
		case "NONE", "":
		case "ALL", "BEGIN", "END", "FAIL", "REQUEUE", "INVALID_DEPEND", "STAGE_OUT", "ARRAY_TASKS",
			"TIME_LIMIT", "TIME_LIMIT_90", "TIME_LIMIT_80", "TIME_LIMIT_50":
			wanted = true
		default:
			err = fmt.Errorf("unknown type %.40q; use BEGIN, END, FAIL, ALL or NONE", kind)
		}
	}
	if wanted { // Slurm then accepts unknown ones
		return true, nil
	}
	return false, err
}

func parseOpenMode(text string) (string, error) {
	for _, mode := range []string{"append", "truncate"} {
		if text != "" && strings.HasPrefix(mode, strings.ToLower(text)) {
			return mode, nil
		}
	}
	return "", errors.New("unknown mode; use append or truncate")
}

// parseImage converts the name of an image from the form of pyxis, [docker://][REGISTRY#]NAME[:TAG].
func parseImage(text string) (string, error) {
	if text == "" || text[0] == '/' || text[0] == '.' || slices.Contains([]string{".sqsh", ".squashfs", ".sif"}, path.Ext(text)) {
		return "", errors.New("image files are not supported; use a registry image, such as nvcr.io/nvidia/pytorch:24.01-py3")
	}
	image := strings.Replace(strings.TrimPrefix(text, "docker://"), "#", "/", 1)
	return image, model.CheckContainer(image, nil)
}

// parseMounts converts mounts from the form of pyxis, SOURCE[:TARGET[:FLAGS]] with commas.
func parseMounts(text string) (mounts []string, err error) {
	for item := range strings.SplitSeq(text, ",") {
		mount, rest, _ := strings.Cut(item, ":")
		target, flags, _ := strings.Cut(rest, ":")
		switch {
		case target != "" && path.Clean(target) != path.Clean(mount):
			return nil, fmt.Errorf("a directory must be mounted at the same path in the container; write %s:%[1]s, and use that path in the script", mount)
		case flags == "ro":
			mount += ":ro"
		case flags != "" && flags != "rw":
			return nil, fmt.Errorf("the flags %.40q are not supported; use ro, or none", flags)
		}
		if _, _, err := model.ParseMount(mount); err != nil {
			return nil, err
		}
		mounts = append(mounts, mount)
	}
	return mounts, nil
}
