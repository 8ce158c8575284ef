package fsm

const maxForecast = 1000

func Forecast() int { return min(maxForecast, candidates()) }
