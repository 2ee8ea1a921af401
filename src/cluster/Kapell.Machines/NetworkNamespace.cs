using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Machines;

/// <summary>Opens sockets and interfaces in another network namespace.</summary>
[SupportedOSPlatform("linux")]
internal static partial class NetworkNamespace
{
    private const int ReadOnlyCloseOnExec = 0x80000, NewNet = 0x40000000; // O_RDONLY | O_CLOEXEC, CLONE_NEWNET

    /// <summary>Runs a function inside the namespace of this file.</summary>
    public static T Run<T>(string file, Func<T> work)
    {
        // Use a dedicated thread, because setns changes the namespace of the calling thread.
        TaskCompletionSource<T> done = new();
        Thread thread = new(() =>
        {
            try
            {
                using SafeFileHandle space = new(open(file, ReadOnlyCloseOnExec), ownsHandle: true);
                if (space.IsInvalid || setns(space, NewNet) < 0)
                {
                    throw new Win32Exception(Marshal.GetLastPInvokeError(), "setns " + file);
                }

                done.SetResult(work());
            }
            catch (Exception e)
            {
                done.SetException(e);
            }
        });
        thread.Start();
        return done.Task.GetAwaiter().GetResult();
    }

    [LibraryImport("libc", SetLastError = true)]
    private static partial int setns(SafeFileHandle file, int kind);

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int open(string path, int flags);
}
