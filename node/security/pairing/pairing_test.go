package pairing

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"edged/internal/system/statefile"
	"edged/test/kit/leak"
	"edged/transport/secure"
)

func TestMain(m *testing.M) { leak.Main(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func grantAll(req Request, _ *secure.Pair, _ []string) (Grant, error) {
	return Grant{Name: req.Name, Join: []string{"pi1:7946"}, Secrets: [][]byte{[]byte("secret")}}, nil
}

// exchange runs both sides in memory.
func exchange(c *Codes, code Code, grant Granter) (Grant, error) {
	device, member := net.Pipe()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _ = c.Serve(member, grant) })
	return ask(context.Background(), device, code, Request{Name: "pi2"})
}

func open(t *testing.T) (*Codes, Code) {
	c := new(Codes)
	code, err := c.Open(nil)
	must(t, err)
	return c, code
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want.Error()) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func TestCode_worksOnceAndARefusalDoesNotUseIt(t *testing.T) {
	c, code := open(t)
	taken := errors.New("the name is taken")
	_, err := exchange(c, code, func(Request, *secure.Pair, []string) (Grant, error) { return Grant{}, taken })
	wantError(t, err, taken)
	if g, err := exchange(c, code, grantAll); err != nil || string(g.Secrets[0]) != "secret" {
		t.Fatal(g, err)
	}
	_, err = exchange(c, code, grantAll)
	wantError(t, err, errUsed)
}

func TestCode_expiresAfterTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, early := open(t)
		late, err := c.Open(nil)
		must(t, err)
		<-time.After(10*time.Minute - time.Second)
		_, err = exchange(c, early, grantAll)
		must(t, err)
		<-time.After(2 * time.Second)
		_, err = exchange(c, late, grantAll)
		wantError(t, err, errExpired)
	})
}

func TestCode_closesAfterWrongGuesses(t *testing.T) {
	c, code := open(t)
	for range maxWrongProofs {
		_, err := exchange(c, newCode(), grantAll)
		wantError(t, err, errUnknown)
	}
	_, err := exchange(c, code, grantAll)
	wantError(t, err, errGuessed)
}

func TestExchange_failsThroughAProxyThatOpensTLS(t *testing.T) {
	c, code := open(t)
	config, err := throwaway()
	must(t, err)
	device, proxyIn := net.Pipe()
	proxyOut, member := net.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() { _ = c.Serve(member, grantAll) })
	var seen strings.Builder
	wg.Go(func() {
		defer func() { _ = proxyIn.Close() }()
		_, _ = io.CopyN(proxyOut, proxyIn, int64(len(Magic)))
		in, out := tls.Server(proxyIn, config), tls.Client(proxyOut, &tls.Config{InsecureSkipVerify: true})
		wg.Go(func() { _, _ = io.Copy(out, in) })
		_, _ = io.Copy(io.MultiWriter(&seen, in), out)
	})
	_, err = ask(context.Background(), device, code, Request{})
	wg.Wait()
	wantError(t, err, errUnknown)
	if got := strings.TrimSpace(seen.String()); got != "{}" {
		t.Errorf("the proxy saw %q", got)
	}
	_, err = exchange(c, code, grantAll)
	must(t, err)
}

func TestExchange_takesNothingFromAMemberWithoutTheCode(t *testing.T) {
	config, err := throwaway()
	must(t, err)
	device, member := net.Pipe()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer func() { _ = member.Close() }()
		_ = skipMagic(member)
		talk := converse(tls.Server(member, config), maxRequestBytes)
		for m := (message{}); talk.Decode(&m) == nil; {
			_ = talk.Encode(message{Proof: m.Proof, Grant: &Grant{Join: []string{"x:1"}}})
		}
	})
	_, err = ask(context.Background(), device, newCode(), Request{})
	wantError(t, err, errUnknown)
}

func TestJoin_namesWhyNoMemberWasReached(t *testing.T) {
	older, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var wg sync.WaitGroup
	wg.Go(func() {
		if nc, err := older.Accept(); err == nil {
			_ = nc.Close()
		}
	})
	hints := []string{older.Addr().String()}
	_, err = Join(t.Context(), dialTCP, newCode(), hints, nil, Request{})
	wantError(t, err, errors.New("does not speak pairing"))
	must(t, older.Close())
	wg.Wait()
	_, err = Join(t.Context(), dialTCP, newCode(), hints, nil, Request{})
	wantError(t, err, errors.New("firewall rejects TCP port"))
	_, err = Join(t.Context(), dialTCP, newCode(), nil, nil, Request{})
	wantError(t, err, errors.New("no node answered the broadcast"))
}

func TestQuery_isAnsweredOnlyWithItsKey(t *testing.T) {
	q, from, ok := ParseQuery(newQuery([]byte("a"), 7))
	if !ok || from != 7 || q.Answer([][]byte{[]byte("b")}, 1) != nil || len(q.Answer([][]byte{[]byte("b"), []byte("a")}, 1)) != answerSize {
		t.Fatal(q, from, ok)
	}
	if to := Broadcasts(netip.MustParseAddr("127.0.0.1"), 7946); len(to) > 0 {
		t.Errorf("a node on loopback would broadcast to %v", to)
	}
}

func TestParseCode_takesAnyCaseAndSeesATypo(t *testing.T) {
	const random = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	code := random + checksum(random)
	if got, err := ParseCode(" " + strings.ToLower(strings.Replace(code, "O", "-0", 1)) + "\r\n"); err != nil || string(got) != code {
		t.Fatal(got, err)
	}
	for i := range code {
		_, err := ParseCode(code[:i] + "9" + code[i+1:])
		wantError(t, err, errors.New("mistyped"))
	}
}

func TestFinish_completesAJoinThatWasCutOffAnywhere(t *testing.T) {
	old := []string{"identity", "identity.copy", "pairing/settings.json", "store/data"}
	for moved := range len(old) + 1 {
		dir := t.TempDir()
		for _, name := range append(old, draftDir+"/"+settingsFile) {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("{}"), 0o600))
		}
		must(t, Finish(statefile.OnDisk(dir))) // a draft changes nothing
		_, err := os.Stat(filepath.Join(dir, "store"))
		must(t, err)
		var r Result
		r.Set("cluster", "new")
		aside, err := r.Commit(statefile.OnDisk(dir))
		must(t, err)
		for _, name := range old[:moved] {
			top, _, _ := strings.Cut(name, "/")
			must(t, errors.Join(os.MkdirAll(aside, 0o700), os.Rename(filepath.Join(dir, top), filepath.Join(aside, top))))
		}
		for range 3 { // before Finish, after it, and after a second one
			if r, _, err := Read(statefile.OnDisk(dir)); err != nil || len(r.Settings["cluster"]) != 1 {
				t.Fatal(r, err)
			}
			must(t, Finish(statefile.OnDisk(dir)))
		}
		for _, name := range old {
			_, err := os.Stat(filepath.Join(aside, name))
			must(t, err)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
			t.Errorf("after %d moves: %v %v", moved, left, err)
		}
	}
}

func FuzzDecoders(f *testing.F) {
	f.Add([]byte(newQuery([]byte("a"), 1)))
	f.Add([]byte(newCode()))
	f.Add([]byte(RenewMagic + `{"Request":{"Hosts":["a"]}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, _, ok := ParseQuery(b); ok && q.Answer([][]byte{[]byte("b")}, 1) != nil {
			t.Error("a query without the key is answered")
		}
		if code, err := ParseCode(string(b)); err == nil && len(code) != randomChars+checkChars {
			t.Errorf("%q is a code", code)
		}
		in, out := net.Pipe()
		go func() { _, _ = in.Write(b); _ = in.Close() }()
		_ = ServeRenewal(out, func(Request) ([]byte, error) { return nil, nil })
	})
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func TestCodes_promiseANameOnlyUntilItsDeviceHasJoined(t *testing.T) {
	c := new(Codes)
	promisedAtNextUse := func() (promised []string) {
		code, err := c.Open(nil)
		must(t, err)
		_, err = exchange(c, code, func(req Request, _ *secure.Pair, names []string) (Grant, error) {
			promised = names
			return grantAll(req, nil, nil)
		})
		must(t, err)
		return promised
	}
	promisedAtNextUse()
	c.Joined(func(string) bool { return false })
	if got := promisedAtNextUse(); !slices.Contains(got, "pi2") {
		t.Errorf("before the device has joined, the promised names are %q", got)
	}
	c.Joined(func(name string) bool { return name == "pi2" })
	if got := promisedAtNextUse(); slices.Contains(got, "pi2") {
		t.Errorf("afterwards they are %q", got)
	}
}
