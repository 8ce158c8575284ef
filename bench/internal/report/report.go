// Package report formats benchmark results for the documentation.
package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Median returns the median of at least one value.
func Median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// MS returns a duration in milliseconds.
func MS(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Number formats a value that is not negative: below 100 with up to three digits, else as a whole number with commas.
func Number(value float64) string {
	switch {
	case value < 1:
		return strconv.FormatFloat(math.Round(value*100)/100, 'f', -1, 64)
	case value < 100:
		return fmt.Sprintf("%.3g", value)
	}
	text := fmt.Sprintf("%.0f", value)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// Count formats a whole number with commas.
func Count(n int) string { return Number(float64(n)) }

// Goal describes a measurement and the upper limit that rc aims for. Speed and memory use depend on
// the machine, so benchmarks print their goals and fail only on wrong results.
func Goal(what string, value, atMost float64) string {
	verdict := "met"
	if value > atMost {
		verdict = "MISSED"
	}
	return fmt.Sprintf("goal %s: %s is %.4g, goal at most %.4g", verdict, what, value, atMost)
}

// Markdown returns a table whose first row is the heading.
func Markdown(rows [][]string) string {
	var b strings.Builder
	for i, row := range rows {
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// Percentile returns the given percentile by the nearest-rank method: the smallest value that at
// least percent percent of the values do not exceed. values must not be empty.
func Percentile(values []float64, percent int) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[max((len(sorted)*percent+99)/100-1, 0)]
}
