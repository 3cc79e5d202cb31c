// Stands in for libcurl 7.76 of RHEL 9, which lacks CURLOPT_CAINFO_BLOB. REAL_CURL is the installed library.
#include <dlfcn.h>
#include <stdarg.h>
#include <stdio.h>

enum { kCaInfoBlob = 40309, kUnknownOption = 48 };

int curl_easy_setopt(void* handle, int option, ...) {
  if (option == kCaInfoBlob) {
    fputs("old_curl: unknown option\n", stderr);
    return kUnknownOption;
  }
  va_list arguments;
  va_start(arguments, option);
  void* value = va_arg(arguments, void*);
  va_end(arguments);
  int (*real)(void*, int, ...) = dlsym(dlopen(REAL_CURL, RTLD_NOW), "curl_easy_setopt");
  return real(handle, option, value);
}
