package main

import "time"

// controllerTimerSlack is how late a timer of a controller may expire. Its shortest ones take 10 ms.
// With the default, short sleeps of the Go runtime during each write of the log need a quarter of
// the CPU time of a controller. rcd-serve.service has the same value.
const controllerTimerSlack = time.Millisecond
