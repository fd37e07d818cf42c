package kv739

import (
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const defaultPort = "50051"

// config is a connection string, completed from the environment.
type config struct {
	addresses []string // host:port; with a scheme, the one name to look up
	scheme    string   // "dns", "dns+srv" or ""
	namespace string

	ca, cert, key, revoked string // files; no ca means no TLS
	token                  string
	tls                    string // "require", "prefer", "off" or ""
}

func parseConfig(target string) (*config, error) {
	c := &config{}
	security := map[string]*string{
		"ca": &c.ca, "cert": &c.cert, "key": &c.key, "revoked": &c.revoked, "token": &c.token, "tls": &c.tls,
	}
	for name, field := range security {
		*field = os.Getenv("KV739_" + strings.ToUpper(name))
	}
	servers, parameters, _ := strings.Cut(target, "?")
	for pair := range strings.FieldsFuncSeq(parameters, func(r rune) bool { return r == '&' }) {
		switch name, value, _ := strings.Cut(pair, "="); {
		case security[name] != nil:
			*security[name] = value
		case name == "namespace" && value == "":
			return nil, failure(ErrInvalid, "namespace= is empty; give a name, or remove the parameter")
		case name == "namespace":
			c.namespace = value
		case name != "zone": // only lib739kv chooses replicas
			return nil, failure(ErrInvalid, "unknown connection parameter %q (expected ca, cert, key, "+
				"revoked, token, tls, namespace or zone)", name)
		}
	}
	if err := c.parseServers(servers); err != nil {
		return nil, err
	}
	return c, c.completeSecurity()
}

func (c *config) parseServers(servers string) error {
	list := strings.Split(servers, ",")
	if scheme, name, _ := strings.Cut(servers, "://"); scheme == "dns" || scheme == "dns+srv" {
		c.scheme, list = scheme, []string{name}
	}
	for _, address := range list {
		address = strings.TrimSpace(address)
		if !strings.Contains(address, ":") || strings.HasSuffix(address, "]") {
			address += ":" + defaultPort
		}
		host, port, _ := net.SplitHostPort(address)
		if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || host == "" ||
			strings.ContainsAny(host, `/\, `) {
			return failure(ErrInvalid, "expected HOST[:PORT],..., dns://NAME[:PORT] or dns+srv://NAME, not %q", servers)
		}
		if !slices.Contains(c.addresses, address) {
			c.addresses = append(c.addresses, address)
		}
	}
	return nil
}

// completeSecurity follows kv/cluster/find_security.cc.
func (c *config) completeSecurity() error {
	c.token = strings.TrimSpace(c.token)
	switch c.tls {
	case "off":
		c.ca, c.token = "", ""
		return nil
	case "", "prefer", "require":
	default:
		return failure(ErrInvalid, "tls must be off, prefer or require, not %q", c.tls)
	}
	hasCredentials := c.token != "" || c.key != ""
	if c.ca == "" {
		path, readable := findClusterPEM()
		mayBeOpen := path != "" && c.tls == "" && !hasCredentials && c.isLoopback()
		if mayBeOpen {
			c.tls = "prefer"
		}
		if readable || !mayBeOpen {
			c.ca = path
		}
	}
	if c.ca == "" && (hasCredentials || c.tls == "require") {
		return failure(ErrInvalid, "a certificate, a token or tls=require needs a CA; name its file with ca= or KV739_CA")
	}
	// The files are read again later, perhaps after a change of directory.
	for _, file := range []*string{&c.ca, &c.cert, &c.key, &c.revoked} {
		if absolute, err := filepath.Abs(*file); *file != "" && err == nil {
			*file = absolute
		}
	}
	return nil
}

// findClusterPEM returns the first file that is readable, or else that exists.
func findClusterPEM() (found string, readable bool) {
	directory := os.Getenv("XDG_CONFIG_HOME")
	if home, err := os.UserHomeDir(); err == nil && !filepath.IsAbs(directory) {
		directory = filepath.Join(home, ".config")
	}
	for _, path := range []string{filepath.Join(directory, "kv739", "cluster.pem"), "/etc/kv739/cluster.pem"} {
		if _, err := os.Stat(path); err != nil || !filepath.IsAbs(path) {
			continue
		}
		if file, err := os.Open(path); err == nil {
			file.Close()
			return path, true
		}
		found = cmp.Or(found, path)
	}
	return found, false
}

// isLoopback does not trust DNS, because the answer allows plaintext.
func (c *config) isLoopback() bool {
	return c.scheme == "" && !slices.ContainsFunc(c.addresses, func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return host != "localhost" && !net.ParseIP(host).IsLoopback()
	})
}

// resolve returns the current addresses of the servers.
func (c *config) resolve(ctx context.Context) (addresses []string, err error) {
	name, port, _ := net.SplitHostPort(c.addresses[0])
	switch c.scheme {
	case "dns":
		addresses, err = net.DefaultResolver.LookupHost(ctx, name)
		for i, host := range addresses {
			addresses[i] = net.JoinHostPort(host, port)
		}
	case "dns+srv":
		var records []*net.SRV
		_, records, err = net.DefaultResolver.LookupSRV(ctx, "", "", name)
		for _, record := range records {
			addresses = append(addresses, net.JoinHostPort(record.Target, strconv.Itoa(int(record.Port))))
		}
	default:
		addresses = slices.Clone(c.addresses)
	}
	if len(addresses) == 0 {
		return nil, failure(ErrUnavailable, "the name %s lists no server: %v", name, err)
	}
	slices.Sort(addresses)
	return addresses, nil
}
