package peer

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// install runs commands in dir, with their output on the terminal, unless an earlier
// run has completed them there.
func install(dir string, commands ...[]string) error {
	done := filepath.Join(dir, "complete")
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	fmt.Fprintln(os.Stderr, "installing", dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("install %s: %w", filepath.Base(dir), err)
	}
	for _, args := range commands {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, os.Stderr, os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("install %s with %s: %w", filepath.Base(dir), args[0], err)
		}
	}
	return os.WriteFile(done, nil, 0o644)
}

// need reports the first of some programs that is not on the PATH, and names the
// Debian packages that have them.
func need(packages string, programs ...string) error {
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("%s is missing; on Debian: apt-get install %s", p, packages)
		}
	}
	return nil
}

// installJars has Maven copy artifacts (group:artifact:version) and all that they need
// below dir, and returns the folder of the jars.
func installJars(dir string, artifacts ...string) (string, error) {
	if err := need("default-jre-headless maven", "java", "mvn"); err != nil {
		return "", err
	}
	pom := []byte(`<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>` +
		"<groupId>bench</groupId><artifactId>peer</artifactId><version>1</version><dependencies>\n")
	for _, a := range artifacts {
		p := strings.Split(a, ":")
		pom = fmt.Appendf(pom, "<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>\n", p[0], p[1], p[2])
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), append(pom, "</dependencies></project>\n"...), 0o644); err != nil {
		return "", err
	}
	lib := filepath.Join(dir, "lib")
	return lib, install(dir, []string{"mvn", "-q", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=" + lib})
}
