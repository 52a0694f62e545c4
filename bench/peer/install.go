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

// need returns an error if one of the programs is not on PATH. The error names the Debian
// packages to install.
func need(packages string, programs ...string) error {
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("%s is missing; on Debian: apt-get install %s", p, packages)
		}
	}
	return nil
}

// find returns the absolute path of a peer's program, given as a path or as a name on PATH. The
// program, its package on conda-forge and Debian, and the flag for its path all have the same name.
func find(program, name string) (string, error) {
	path, err := exec.LookPath(program)
	if err != nil {
		return "", fmt.Errorf("%s is missing (%w); install the package %[1]s from conda-forge or Debian, and put it on PATH or pass -%[1]s FILE", name, err)
	}
	return filepath.Abs(path)
}

// installJars downloads Maven artifacts (group:artifact:version) and their dependencies into
// dir, and returns the folder of the jars.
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
