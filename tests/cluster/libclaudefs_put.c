/* Stores standard input as the file PATH of the default volume. */
#include <claudefs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

static int64_t check(int64_t result) {
  if (result >= 0) return result;
  fprintf(stderr, "%s\n", claudefs_last_error());
  exit(1);
}

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  claudefs_client* client;
  check(claudefs_connect((const char* const*)argv + 2, &client));
  const claudefs_fd file = check(claudefs_open(client, argv[1], O_WRONLY | O_CREAT | O_TRUNC, 0644));
  char block[65536];
  for (size_t length, offset = 0; (length = fread(block, 1, sizeof(block), stdin)) != 0; offset += length)
    check(claudefs_pwrite(client, file, block, length, offset));
  check(claudefs_disconnect(client));
  return 0;
}
