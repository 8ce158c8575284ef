package gpu

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/agent/probe"
)

// SimulatedEvery is the interval at which the utilisation of simulated devices is read.
const SimulatedEvery = time.Second

// ReadSimulated reads the use of each simulated device from the file with its name in dir: the utilisation
// in percent, optionally followed by the used and the total memory in MiB, or the word "demo". Without the
// file, the use of the device is not measured, like that of a device that is no GPU. The parts of a
// device that run a command get equal shares of its used memory.
func (h *Health) ReadSimulated(dir string) error {
	for i, device := range h.simulated {
		var r reading
		var busy []string
		for _, t := range h.tenantsOf(device) {
			if h.HasCommand != nil && h.HasCommand(t.name) {
				busy = append(busy, t.name)
			}
		}
		text, err := os.ReadFile(filepath.Join(dir, device))
		switch words := strings.Fields(string(text)); {
		case errors.Is(err, fs.ErrNotExist):
			err = nil
		case err != nil:
		case len(words) == 1 && words[0] == "demo":
			r = demoReading(time.Now().Unix()+7*int64(i), len(busy) > 0)
		default:
			r, err = parseReading(words)
		}
		if err != nil {
			return fmt.Errorf("read the utilization of %s: %w", device, err)
		}
		h.compare(device, probe.State{Measured: r.measured, Idle: r.measured && r.percent == 0, Utilization: float64(r.percent) / 100})
		h.mu.Lock()
		s := h.of(device)
		s.memory, s.memoryRead = r.memory, s.read
		for _, t := range s.tenancies {
			t.bytes = 0
			if slices.Contains(busy, t.name) {
				t.bytes = r.used / uint64(t.parts)
			}
		}
		h.mu.Unlock()
	}
	return nil
}

func parseReading(words []string) (reading, error) {
	var numbers [3]uint64
	if len(words) != 1 && len(words) != len(numbers) {
		return reading{}, errors.New(`write "PERCENT", "PERCENT USED_MIB TOTAL_MIB" or "demo"`)
	}
	for i, word := range words {
		var err error
		if numbers[i], err = strconv.ParseUint(word, 10, 31); err != nil {
			return reading{}, err
		}
	}
	return reading{measured: true, percent: int(numbers[0]), memory: memory{used: numbers[1] << 20, size: numbers[2] << 20}}, nil
}

// demoReading returns the use of a GPU of 80 GiB that trains in epochs, with an evaluation after each.
func demoReading(second int64, busy bool) reading {
	const epoch, evaluation = 40, 6
	r := reading{measured: true, memory: memory{size: 80 << 30}}
	switch at := second % epoch; {
	case !busy:
	case at < evaluation:
		r.percent, r.used = 35, 30<<30
	default:
		r.percent, r.used = 90+int(6*math.Sin(float64(at))), 48<<30+uint64(at)<<28
	}
	return r
}
