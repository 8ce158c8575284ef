package report

import "testing"

func TestNumbersHaveCommasAndNoExponent(t *testing.T) {
	for value, want := range map[float64]string{0: "0", 0.00001: "0", 0.384: "0.38", 1.176: "1.18", 29.04: "29",
		99.97: "100", 999.6: "1,000", 5312.4: "5,312", 1234567: "1,234,567"} {
		if got := Number(value); got != want {
			t.Errorf("%v: got %q, want %q", value, got, want)
		}
	}
}

func TestTheMedianOfAnEvenCountIsBetweenTheMiddleValues(t *testing.T) {
	if odd, even := Median([]float64{9, 1, 2}), Median([]float64{9, 1, 2, 4}); odd != 2 || even != 3 {
		t.Errorf("got %v and %v, want 2 and 3", odd, even)
	}
}

func TestAGoalIsMissedOnlyAboveItsLimit(t *testing.T) {
	for value, want := range map[float64]string{
		1.25: "goal met: the ratio is 1.25, goal at most 1.25",
		1.26: "goal MISSED: the ratio is 1.26, goal at most 1.25",
	} {
		if got := Goal("the ratio", value, 1.25); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAPercentileIsOneOfTheValues(t *testing.T) {
	values := []float64{20, 19, 18, 17, 16, 15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1}
	for percent, want := range map[int]float64{0: 1, 50: 10, 95: 19, 96: 20, 100: 20} {
		if got := Percentile(values, percent); got != want {
			t.Errorf("percentile %d is %v, want %v", percent, got, want)
		}
	}
}
