using System.Text;
using Kapell.Machines;

namespace Kapell.Cli;

/// <summary>
/// Ends the process when its heap is exhausted, as Go's runtime does. A failed allocation can interrupt any update, error handler or
/// continuation, so a process that went on could serve from frozen caches.
/// </summary>
internal static class MemoryExhaustion
{
    public static void Watch()
    {
        // The handler cannot allocate, so its stream and message are made now.
        long limit = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        Stream errors = Console.OpenStandardError();
        byte[] message = Encoding.UTF8.GetBytes($"kapell: out of memory: the heap has reached its limit of {limit >> 20} MiB\n"
            + "  next: raise the memory limit, which is --ingress-memory for a traffic process. "
            + "Or lower --max-requests-inflight of the API server\n");
        AppDomain.CurrentDomain.FirstChanceException += (_, thrown) =>
        {
            // One oversized allocation throws the same exception on a heap with much room, and fails only its request.
            if (thrown.Exception is not OutOfMemoryException || GC.GetTotalMemory(forceFullCollection: false) <= limit / 2)
            {
                return;
            }

            try
            {
                errors.Write(message);
            }
            finally
            {
                Signals.ExitAtOnce(1);
            }
        };
    }
}
