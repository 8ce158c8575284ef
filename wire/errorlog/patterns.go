package errorlog

import (
	"regexp"
	"strings"
	"sync"
)

// logPatterns recognize the lines of common programs. Each matches a single line.
type logPatterns struct {
	escape *regexp.Regexp // a terminal escape sequence
	prefix *regexp.Regexp // what launchers put before each line; always matches, and captures a rank

	inTraceback  *regexp.Regexp
	frame        *regexp.Regexp // captures the file and the function
	exception    *regexp.Regexp // an exception with a conventional name
	anyException *regexp.Regexp
	ignored      *regexp.Regexp // precedes a traceback that does not affect the exit code
	consequence  *regexp.Regexp // an exception that only says that another process has failed

	tool     *regexp.Regexp // written by a launcher or a library, whatever the line contains
	warning  *regexp.Regexp
	epilogue *regexp.Regexp // commonly follows a fatal error, and names no cause of its own
	bar      *regexp.Regexp

	info     *regexp.Regexp
	progress *regexp.Regexp
	recovery *regexp.Regexp // the program says that it continues
	failure  *regexp.Regexp
	crash    *regexp.Regexp // a shell or torchrun reports that a signal ended its child

	pytestSummary, pytestError *regexp.Regexp
	installed                  *regexp.Regexp // an installer has succeeded
}

// IsCrash reports whether a line says that a signal has ended a child process.
func IsCrash(line string) bool { return patterns().crash.MatchString(line) }

// AnyOf returns a pattern that matches any of the alternatives. It panics if one is invalid.
func AnyOf(alternatives ...string) *regexp.Regexp {
	return regexp.MustCompile("(?:" + strings.Join(alternatives, ")|(?:") + ")")
}

var patterns = sync.OnceValue(func() logPatterns {
	return logPatterns{
		escape: AnyOf(`\x1b\[[0-9;?]*[A-Za-z]`, `\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)`),
		prefix: regexp.MustCompile(`^(?: *\d+: )?(?:\[default\d+\]:)?` + // srun --label, torchrun --tee
			`(?:\([\w ]+ pid=\d+[^)]*\) ?)?(?:ERROR [\d :-]+ \[\S+\] ?)?` + // Ray, vLLM
			`(\[rank\d+\]: ?)?(?: +\| )?`), // torch.distributed, an exception group

		inTraceback:  regexp.MustCompile(`^[ \t│╰]`),
		frame:        regexp.MustCompile(`^\s+File "(.*)", line \d+, in (\S+)`),
		exception:    regexp.MustCompile(`^(\w+\.)*[A-Z]\w+(Error|Exception)(:|$)`),
		anyException: regexp.MustCompile(`^(\w+\.)*_?[A-Z][a-z]\w*(:|$)`),
		ignored:      regexp.MustCompile(`^(Exception ignored|Error in atexit)`),
		consequence: AnyOf(
			`^[\w.]*(ChildFailedError|CalledProcessError|SignalException|ProcessRaisedException|EngineDeadError)\b`,
			`Connection (closed|reset) by peer|remote process exited|Engine (core initialization|process) failed`,
		),

		tool: AnyOf(
			`^(rc|wandb|srun|Sentry|COMET \w+):|^\[notice\]|^\++ `,
			`^g?make(\[\d+\])?: (\*\*\* \[|Leaving)|conda\.cli\.main_run`,
			`failed \(exitcode: (\d+|-6)\)|Sending process \d+ closing signal|\[launch\.py:\d+:\w+\]|Child process with PID`, // torchrun, DeepSpeed, Lightning
			`^frame #\d+|^Exception raised from|^\s+\+[-+]|^\s*\[\[\{*node|^\s*\[Op:|^Hint: If you want`,
		),
		warning: AnyOf(`\bWARN(ING)?\b|\wWarning: |^\W*[Ww]arning\b`, `^\[?W\d{3,4} |^\[W |^[\d :.-]+: W `),
		epilogue: AnyOf(
			`^[\s=*_~#─-]*$|^\s+at \S|^(real|user|sys)\s+\d|\d+maxresident|pagefaults \d+swaps`,
			`(?i)\b(exit(ed|ing)?|return(ed)?|failed|finished)( with)?( non-zero)?( exit)? ?(code|status)\b|^\W*(exit(ing)?|abort(ed|ing)?)\b[\W\d]*$|\bAborted +\(core dumped\)`,
			`(?i)^\W*(error\W+)?(the )?(training|evaluation|job|run|script|command|\S+\.(py|sh)) (has )?failed\W*(exiting|aborting|see .*)?\W*$`,
			`(?i)\b(finished|ended|stopped) (at|on|in|after) |\bclean(ing)? ?up\b|\bshutting down\b|\belapsed\b`,
			`(?i)^\W*(please|try|usage|see|hint|help|note|make sure|did you)\b|\b(failed|unable) to (load|allocate|initialize|create) .*\b(model|buffer|context)`,
			`^(CUDA|HIP) kernel errors might|^For debugging consider|^Compile with .TORCH_USE|^Search for .cudaError|^For simplicity, JAX`,
			`^full_key: |^Ran \d+ tests? in|^FAILED \(|^\d+ (successful operations|derived errors)`,
			`^Execution halted|^compilation terminated|^Node\.js v|^tar: (Error is not recoverable|Exiting|Child returned)`,
		),
		bar: AnyOf(`\d%\|`, `\d ?(it/s|s/it)\b`, `━`),

		info:     regexp.MustCompile(`\b(INFO|DEBUG)\b|^\W*[Ii]nfo\b`),
		progress: regexp.MustCompile(`(?i)\b(epoch|step|iter(ation)?|batch|trial)\b\W{0,3}\d|\b(loss|accuracy)\b|^\W*(start(ing|ed)|training|evaluating|running)\b`),
		recovery: regexp.MustCompile(`(?i)(^|[\s(])(fall(ing|s)? ?back|continuing|proceeding|skipping|ignoring|retrying|disabling|optional|using .* instead|using (the )?defaults?)([\s,;)]|[.!]*$)`),
		failure:  regexp.MustCompile(`(?i)\b(error|fatal|fail(ed|ure|s)?|invalid|cannot|could not|unable|bad|wrong|nan|diverged|giving up|too (low|high|many|few))\b`),
		crash:    regexp.MustCompile(`\bKilled\b|Segmentation fault|failed \(exitcode: -`),

		pytestSummary: regexp.MustCompile(`^(=+ )?(\d+ \w+, )*\d+ (failed|errors?)(, \d+ \w+)* in [\d.]+s`),
		pytestError:   regexp.MustCompile(`^E +(\S.*)`),
		installed:     regexp.MustCompile(`^(Successfully installed |Installed \d+ packages? in )`),
	}
})
