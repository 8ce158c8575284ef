package pki

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"rcd/internal/text/textfile"
)

// filesInterval is the minimum time between two checks of certificate files.
const filesInterval = time.Second

// Files returns the certificate in two PEM files, as a function for tls.Config. Handshakes read
// the files again after at most a second. If they are invalid then, the function logs that once,
// and returns the previous certificate. It is safe for concurrent use.
func Files(certFile, keyFile string, logger *slog.Logger) (func(*tls.ClientHelloInfo) (*tls.Certificate, error), error) {
	f := &files{cert: certFile, key: keyFile}
	if err := f.read(); err != nil {
		return nil, err
	}
	checked, reported := time.Now(), ""
	var mu sync.Mutex // guards f and the variables above
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(checked) < filesInterval {
			return f.current, nil
		}
		checked = time.Now()
		problem := ""
		if err := f.read(); err != nil {
			problem = err.Error()
		}
		if problem != "" && problem != reported {
			logger.Error("new certificate not used; the previous one stays in use", "err", problem)
		}
		reported = problem
		return f.current, nil
	}, nil
}

type files struct {
	cert, key string // names
	content   []byte // of both when they were last valid
	current   *tls.Certificate
}

// ReadPEM returns the text of a file with PEM blocks. Errors contain the path.
func ReadPEM(path string) ([]byte, error) {
	data, err := textfile.ReadFile(path, textfile.MaxSize)
	if err != nil {
		return nil, err
	}
	text := textfile.Decode(data)
	inBlock := false // the text between blocks is a comment, but a NUL byte can hide a block
	for i, line := range strings.Split(text, "\n") {
		inBlock = inBlock || strings.HasPrefix(line, "-----BEGIN ")
		if err := textfile.Check(line, i+1); err != nil && (inBlock || strings.Contains(line, "\x00")) {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		inBlock = inBlock && !strings.HasPrefix(line, "-----END ")
	}
	return []byte(text), nil
}

// read sets the certificate if the files have changed. After an error the certificate is the same.
func (f *files) read() error {
	cert, err := ReadPEM(f.cert)
	if err != nil {
		return err
	}
	key, err := ReadPEM(f.key)
	if err != nil {
		return err
	}
	content := append(cert[:len(cert):len(cert)], key...)
	if bytes.Equal(content, f.content) {
		return nil
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return fmt.Errorf("%s and %s: %w", f.cert, f.key, err)
	}
	f.content, f.current = content, &pair
	return nil
}
