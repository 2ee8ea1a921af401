using System.Text;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// Enforces the limits of execve(2) on a container's command, arguments and environment: 128 KiB per string and 6 MiB in total. Checking
/// while the strings are expanded keeps one pod from exhausting the kubelet's memory.
/// </summary>
internal sealed class ProcessLimits
{
    public const int TextBytesMax = 128 * 1024;
    public const int AllBytesMax = 6 * 1024 * 1024;
    private int _bytes;

    /// <exception cref="StartException">The text is too long, or all texts together are.</exception>
    public string Add(string what, string text)
    {
        int bytes = Encoding.UTF8.GetByteCount(text) + 1;
        if (bytes > TextBytesMax)
        {
            throw TooLong(what);
        }

        _bytes += bytes + sizeof(long); // The kernel counts the pointer to each string too.
        return _bytes <= AllBytesMax ? text
            : throw new StartException("CreateContainerConfigError",
                $"the container's command, arguments and environment are longer than {AllBytesMax} bytes, the kernel's limit");
    }

    public static StartException TooLong(string what) =>
        new("CreateContainerConfigError", $"{what} is longer than {TextBytesMax} bytes, the kernel's limit");
}
