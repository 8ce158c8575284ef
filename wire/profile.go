package wire

// Profile is a value of the kind parameter of GET /v1/debug/profile.
type Profile string

// The kinds of profiles.
const (
	ProfileGoroutines Profile = "goroutines" // the stacks, as text
	ProfileHeap       Profile = "heap"       // for go tool pprof
	ProfileCPU        Profile = "cpu"        // for go tool pprof
)

// The default and maximum duration of a CPU profile, in seconds.
const (
	DefaultProfileSeconds = 5
	MaxProfileSeconds     = 60
)
