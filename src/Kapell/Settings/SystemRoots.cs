using System.Reflection;
using System.Runtime.InteropServices;
using Kapell.Base;

namespace Kapell.Cli.Settings;

/// <summary>
/// The CAs of the operating system. On Linux, .NET parses all of them for its first certificate chain, even for one that trusts only a
/// cluster's CA, and again every five minutes. With OpenSSL 3.0 that is most of a short command's time.
/// </summary>
internal static partial class SystemRoots
{
    /// <summary>
    /// Makes this process trust no system CA. Call it before the first TLS connection. Child processes are not affected, and neither is
    /// another program that hosts this assembly.
    /// </summary>
    public static void Skip()
    {
        if (!Platform.IsLinux || Assembly.GetEntryAssembly() != typeof(SystemRoots).Assembly)
        {
            return;
        }

        foreach (string name in (string[])["SSL_CERT_FILE", "SSL_CERT_DIR"])
        {
            // From the first write on, .NET keeps a copy of the environment, and passes that to children. OpenSSL reads libc's.
            Environment.SetEnvironmentVariable(name, Environment.GetEnvironmentVariable(name));
            _ = SetVariable(name, "/dev/null/none", overwrite: 1); // a failure only costs the time
        }
    }

    [LibraryImport("libc", EntryPoint = "setenv", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int SetVariable(string name, string value, int overwrite);
}
