// One of the README's examples runs printenv, which Windows has only together with a shell such as Git's.

#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv) {
  const char *value = argc == 2 ? getenv(argv[1]) : NULL;
  return value == NULL || puts(value) == EOF;
}
