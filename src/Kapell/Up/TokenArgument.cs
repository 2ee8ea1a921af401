using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Node.Named;

namespace Kapell.Cli.Up;

/// <summary>Keeps the token of <c>kapell join --token</c> out of the process list, which every user of the machine can read.</summary>
internal static class TokenArgument
{
    /// <summary>The environment variable with the token; only the process's own user can read it.</summary>
    public const string Variable = Worker.TokenVariable;

    /// <summary>The token from the flag or, if that is empty or masked, from <see cref="Variable"/>.</summary>
    /// <remarks>An upgrade starts the program again with the masked token. The node has joined by then, and needs none.</remarks>
    public static string Take(string flag)
    {
        string? inherited = Environment.GetEnvironmentVariable(Variable);
        Environment.SetEnvironmentVariable(Variable, null); // child processes must not inherit it
        return flag.Trim('*').Length == 0 && inherited is { Length: > 0 } ? inherited : flag;
    }

    /// <summary>The arguments with asterisks in place of the token.</summary>
    public static string[] Masked(IEnumerable<string> args, string token) =>
        [.. args.Select(a => a == token || a.EndsWith("token=" + token, StringComparison.Ordinal) ? a[..^token.Length] + Mask(token) : a)];

    /// <summary>Overwrites the token in the memory from which the kernel serves /proc/PID/cmdline.</summary>
    [SupportedOSPlatform("linux")]
    public static unsafe void Hide(string token)
    {
        // proc_pid_stat(5): arg_start and arg_end are the fields 48 and 49. Field 2, the name, ends at the last parenthesis.
        string stat = File.ReadAllText("/proc/self/stat");
        string[] fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        nuint start = nuint.Parse(fields[48 - 3], CultureInfo.InvariantCulture);
        nuint end = nuint.Parse(fields[49 - 3], CultureInfo.InvariantCulture);
        Span<byte> line = new((void*)start, (int)(end - start));
        string[] masked = Masked(Encoding.Latin1.GetString(line).Split('\0'), token);
        Encoding.Latin1.GetBytes(string.Join('\0', masked), line);
    }

    private static string Mask(string token) => new('*', token.Length);
}
