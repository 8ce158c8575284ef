package samepath

import "testing"

// homeLink is a link at the top of a host. runJob mounts ann's directory at its target.
const homeLink = "home-link"

func TestHomeIsMountedAndRemounted(t *testing.T) {
	for name, before := range map[string]string{
		"missing":   "mkdir Users",
		"private":   "mkdir Users; install -d -m 700 -o 4712 Users/a; touch Users/a/secret",
		"creatable": "install -d -o 4711 Users",
	} {
		onHosts(t, name, func(h host) {
			h.run(root, before+"; ln -s Users/a "+homeLink)
			job := h.start(ann, "Users/a/p")
			job.sees("mkdir ../data; echo $HOME; ls ~; ls ~/p", "$T/Users/a data p code")
			h.want("ls ann; rmdir ann/p; mkdir -p ann/p", "data p")
			job.expect("remount: <nil>")
			job.sees("ls ~/p", "code")
			if name != "creatable" {
				return
			}
			if HostHasHome(h.top + "/Users/a") {
				h.Error("the mount point counts as a real home")
			}
			h.run(ann, "rmdir Users/a")
			job.expect("remount: <nil>")
			job.sees("ls ~; ls ~/p", "data p code")
		})
	}
}

func TestHomeCannotHideNeededDirectories(t *testing.T) {
	h := newHost(t)
	h.run(root, "mkdir -p closed/home; ln -s closed alias; ln -s alias "+homeLink)
	h.submit(ann, "p").expect("that would hide its home")
}
