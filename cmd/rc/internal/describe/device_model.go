package describe

import (
	"fmt"
	"strings"
	"sync"

	"rcd/internal/typed"
	"rcd/model/selector"
	"rcd/wire"
)

// effectiveLabel returns the value of a label, or "". A detected value overrides a declared one.
func effectiveLabel(d wire.DeviceView, key string) (value string) {
	for _, l := range d.Device.Labels {
		if l.Key == key && (value == "" || l.Source == "detected") {
			value = l.Value
		}
	}
	return value
}

func deviceModel(d wire.DeviceView) string { return effectiveLabel(d, "model") }

// withoutBrand shortens a model for a narrow table. A selector still finds it by the rest.
func withoutBrand(name string) string {
	for _, brand := range []string{"NVIDIA ", "GeForce ", "Tesla ", "AMD ", "Instinct ", "Radeon "} {
		name = strings.TrimPrefix(name, brand)
	}
	return name
}

// cardSizes caches cardSize by label. Thousands of devices have only a few different ones.
var cardSizes sync.Map

func deviceMemory(d wire.DeviceView) string {
	label := effectiveLabel(d, GPULabel)
	size, known := cardSizes.Load(label)
	if !known {
		size = cardSize(label)
		cardSizes.Store(label, size)
	}
	return size.(string)
}

// cardSize returns the most whole GiB that a selector finds equal to a label, such as 80G for
// 81559M, or else the label.
func cardSize(label string) string {
	const largest = 1 << 40 // above any card; it limits the search
	bytes, err := typed.Size(label)
	if err != nil || bytes > largest {
		return label
	}
	reported := bytes >> 30
	for gib := reported + reported/10 + 2; gib >= max(reported, 1); gib-- { // drivers report up to 8 % less
		size := fmt.Sprint(gib, "G")
		equal, err := selector.Parse(GPULabel + "=" + size)
		if err == nil && equal.Match(func(key string) (string, bool) { return label, key == GPULabel }) {
			return size
		}
	}
	return label
}
