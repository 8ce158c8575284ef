package fsm

type Machine struct{}

func (Machine) Apply() int { return candidates() }

func candidates() int { return maxForecast } // want "Apply reaches maxForecast"
