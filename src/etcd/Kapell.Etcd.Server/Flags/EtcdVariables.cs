using Kapell.Base;

namespace Kapell.Etcd.Server.Flags;

/// <summary>Reads flags from environment variables: <c>ETCD_DATA_DIR</c> sets <c>--data-dir</c>.</summary>
internal static class EtcdVariables
{
    private const string Prefix = "ETCD_";
    private const string VersionVariable = "ETCD_VERSION";
    private const string ArchitectureVariable = "ETCD_UNSUPPORTED_ARCH"; // etcd unsets it before it reads flags.

    public static string VariableOf(string flag) => Prefix + flag.ToUpperInvariant().Replace('-', '_');

    /// <summary>Sets the flags that the command line does not name.</summary>
    /// <remarks>etcd: pkg/flags/flag.go SetFlagsFromEnv, verifyEnv</remarks>
    /// <param name="flags">The flags, after the command line was parsed.</param>
    /// <param name="environment">Looks up an environment variable.</param>
    /// <param name="variables">The names of all variables that are set; null skips the checks for unknown and shadowed ones.</param>
    /// <returns>Warnings about ETCD_ variables that were ignored.</returns>
    /// <exception cref="FlagException">A value is invalid, or a variable is shadowed by its flag.</exception>
    public static IReadOnlyList<string> Read(FlagSet flags, Func<string, string?> environment, IEnumerable<string>? variables)
    {
        List<string> notices = [];
        Dictionary<string, string> known = flags.Names.Where(static n => n != "version").ToDictionary(VariableOf, StringComparer.Ordinal);
        HashSet<string> onLine = [.. known.Where(pair => flags.WasNamed(pair.Value)).Select(static pair => pair.Key)];
        foreach ((string variable, string name) in known.Where(pair => !onLine.Contains(pair.Key)))
        {
            if (environment(variable) is { Length: > 0 } text && !(variables is null && flags.WasSet(name)))
            {
                flags.SetFromText(name, text, variable);
            }
        }

        foreach (string variable in (variables ?? []).Where(static v => v.StartsWith(Prefix, StringComparison.Ordinal))
            .Order(StringComparer.Ordinal))
        {
            if (onLine.Contains(variable))
            {
                throw new FlagException(
                    $"conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable "
                        + $"or disable flag)): {variable}");
            }

            if (variable is VersionVariable)
            {
                notices.Add($"cannot set special environment variable {variable}");
            }
            else if (variable is not ArchitectureVariable && !(known.ContainsKey(variable) && environment(variable) is { Length: > 0 }))
            {
                notices.Add($"unrecognized environment variable {variable}");
            }
        }

        return notices;
    }
}
