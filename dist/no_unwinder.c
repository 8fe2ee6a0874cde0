/*
 * no_unwinder.c — for the tarball: jemalloc's heap profiler finds every stack empty.
 *
 * gcc's own unwinder would need glibc 2.35, which RHEL 9 lacks.  The report of a crash uses the
 * machine's libgcc_s, if there is one.
 */
#include <unwind.h>

_Unwind_Reason_Code _Unwind_Backtrace(_Unwind_Trace_Fn visit, void *argument)
{
    (void)visit;
    (void)argument;
    return _URC_END_OF_STACK;
}

_Unwind_Ptr _Unwind_GetIP(struct _Unwind_Context *frame)
{
    (void)frame;
    return 0;
}
