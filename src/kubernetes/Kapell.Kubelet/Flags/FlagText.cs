using Kapell.Base;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Flags;

/// <summary>Reads and checks the values of flags. Each method throws a <see cref="FlagException"/> that says what is wrong.</summary>
internal static class FlagText
{
    public static void Require(bool holds, string message)
    {
        if (!holds)
        {
            throw new FlagException(message);
        }
    }

    public static Dictionary<string, string> Pairs(string flag, IEnumerable<string> items)
    {
        Dictionary<string, string> pairs = new(StringComparer.Ordinal);
        foreach (string pair in items)
        {
            string[] parts = pair.Split('=', 2);
            Require(parts[0].Length > 0, $"--{flag}: \"{pair}\" is not key=value");
            pairs[parts[0]] = parts.Length > 1 ? parts[1] : "";
        }

        return pairs;
    }

    public static Dictionary<string, decimal> Amounts(string flag, IEnumerable<string> items) =>
        Pairs(flag, items).ToDictionary(static p => p.Key, p => Amount(flag, p.Value), StringComparer.Ordinal);

    public static decimal Amount(string flag, string text) =>
        ResourceAmounts.TryParse(text, out decimal amount) ? amount : throw new FlagException($"--{flag}: \"{text}\" is not a quantity");

    public static TimeSpan Positive(string flag, TimeSpan value) =>
        value > TimeSpan.Zero ? value : throw new FlagException($"--{flag} must be more than 0s");

    public static int Port(string flag, int value) =>
        value is >= 0 and <= ushort.MaxValue ? value : throw new FlagException($"--{flag}={value} is not a port");
}
