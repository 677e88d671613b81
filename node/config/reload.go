package config

import "reflect"

// CheckReload returns an *Error that names every setting that differs in next and takes effect only with a restart.
func (c Config) CheckReload(next Config) error {
	v := validator{c: next}
	for _, s := range Settings() {
		if was, is := c.field(s.Name), next.field(s.Name); !s.Reload && !reflect.DeepEqual(was.Interface(), is.Interface()) {
			v.fault(s.Name, "is %v now and was %v; it takes effect with a restart", is, was)
		}
	}
	if c.ClusterSecretFile != "" && next.ClusterSecretFile == "" {
		v.fault("cluster-secret-file", "is not set any more; that takes effect with a restart")
	}
	return v.err()
}
