// Package productioncheck reviews a cluster's settings and definitions against docs/operate/checklist.md, for
// 'polylog check production'. It is no part of health, because a server that fails it may work as intended.
package productioncheck
