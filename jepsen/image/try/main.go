// Command try is the only program in the container images of tests. It executes its arguments in order:
//
//	print TEXT, error TEXT   print a line to stdout or stderr
//	env NAME, file PATH      print a variable, or the contents of a file
//	named NAME               print the contents of the file that a variable names
//	write PATH               create a file
//	identity                 print the user, the groups, the directory and the process ID
//	copy                     copy stdin to stdout
//	size                     print the size of the terminal
//	signals N                print SIGTERM, SIGUSR1 and SIGWINCH until N SIGTERM have arrived
//	child STEPS              run the remaining steps in another process
//	save                     wait for SIGINT, and print "saved" half a second later
//	allocate N               use N MiB of memory until the end
//	-c LINE                  print the line, in place of a shell
//	exit N                   exit with this code
package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	args := os.Args[1:]
	next := func() string {
		if len(args) == 0 {
			return ""
		}
		word := args[0]
		args = args[1:]
		return word
	}
	for len(args) > 0 {
		switch step := next(); step {
		case "print":
			fmt.Println(next())
		case "-c":
			fmt.Println("shell:", next())
		case "error":
			fmt.Fprintln(os.Stderr, next())
		case "env":
			fmt.Println(os.Getenv(next()))
		case "file":
			data, err := os.ReadFile(next())
			report(string(data), err)
		case "named":
			data, err := os.ReadFile(os.Getenv(next()))
			report(string(data), err)
		case "write":
			report("", os.WriteFile(next(), nil, 0o644))
		case "identity":
			groups, _ := os.Getgroups()
			dir, err := os.Getwd()
			report(fmt.Sprintln(os.Getuid(), os.Getgid(), groups, dir, os.Getpid() == 1), err)
		case "copy":
			_, err := io.Copy(os.Stdout, os.Stdin)
			report("", err)
		case "size":
			printSize()
		case "signals":
			n, _ := strconv.Atoi(next())
			await(n)
		case "child":
			child := exec.Command("/proc/self/exe", args...)
			child.Stdout, args = os.Stdout, nil
			report("", child.Run())
		case "save":
			save()
		case "allocate":
			n, _ := strconv.Atoi(next())
			_, err := unix.Mmap(-1, 0, n<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
			report("", err)
		case "exit":
			code, _ := strconv.Atoi(next())
			os.Exit(code)
		default:
			fmt.Fprintln(os.Stderr, "unknown step", step)
			os.Exit(2)
		}
	}
}

func report(text string, err error) {
	if err != nil {
		text = err.Error() + "\n"
	}
	fmt.Print(text)
}

func printSize() {
	size, err := unix.IoctlGetWinsize(0, unix.TIOCGWINSZ)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%dx%d\n", size.Col, size.Row)
}

// await prints signals until n SIGTERM have arrived.
func await(n int) {
	caught := make(chan os.Signal, 16)
	signal.Notify(caught, unix.SIGTERM, unix.SIGUSR1, unix.SIGWINCH)
	fmt.Println("ready")
	for n > 0 {
		switch <-caught {
		case unix.SIGTERM:
			n--
			fmt.Println("TERM")
		case unix.SIGUSR1:
			fmt.Println("USR1")
		case unix.SIGWINCH:
			printSize()
		}
	}
}

func save() {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, unix.SIGINT)
	fmt.Println("ready")
	<-caught
	time.Sleep(500 * time.Millisecond)
	fmt.Println("saved")
}
