using Kapell.Base;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The <c>--experimental-*</c> flags. etcd 3.7 refuses them; Kapell accepts them as etcd 3.6 does, with a warning.</summary>
internal static class ExperimentalFlags
{
    public const string Prefix = "experimental-";

    /// <summary>Returns the experimental flags that were given.</summary>
    public static IEnumerable<string> Given(FlagSet flags) =>
        flags.Names.Where(name => name.StartsWith(Prefix, StringComparison.Ordinal) && flags.WasNamed(name));

    /// <summary>Returns a warning for each experimental flag that was given, with its replacement.</summary>
    public static IEnumerable<string> Warnings(FlagSet flags) =>
        Given(flags).Select(name => $"--{name} was removed in etcd 3.7; {Advice(flags, name)}");

    private static string Advice(FlagSet flags, string name) =>
        FeatureGates.OlderFlags.FirstOrDefault(older => older.Flag == name).Gate is { } gate
            ? $"use --feature-gates={gate}={flags.TextOf(name)}"
            : flags.Names.Contains(name[Prefix.Length..]) ? $"use --{name[Prefix.Length..]}" : "remove it";
}
