using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Kapell.TestKit;

namespace Kapell.Differential.Harness;

/// <summary>One section of <c>Data/intended.txt</c>, with a count of the differences that each reason explained. Thread-safe.</summary>
internal sealed class Intended
{
    private readonly List<(Regex Pattern, string Reason)> _rules = [];
    private readonly ConcurrentDictionary<string, int> _counts = [];

    /// <param name="section"><c>API</c>, <c>controllers</c> or <c>kubelet</c>.</param>
    public Intended(string section)
        : this(section, File.ReadAllLines(Checkout.PathOf("tests/kubernetes/Kapell.Differential/Data/intended.txt")))
    {
    }

    public Intended(string section, string[] lines)
    {
        int header = Array.IndexOf(lines, $"[{section}]");
        Assert.True(header >= 0, $"intended.txt has no section [{section}]");
        string? reason = null;
        foreach (string line in lines.Skip(header + 1).TakeWhile(static line => !line.StartsWith('[')))
        {
            if (string.IsNullOrWhiteSpace(line) || line[0] == '#')
            {
                continue;
            }

            if (line[0] != ' ')
            {
                reason = line;
                continue;
            }

            Assert.True(reason is not null, $"intended.txt gives no reason for{line}");
            _rules.Add((new Regex(line.Trim(), RegexOptions.Singleline), reason));
        }
    }

    /// <summary>One line for each reason that explained a difference, with its count.</summary>
    public string Summary => string.Join('\n', _counts.OrderByDescending(static c => c.Value).Select(static c => $"{c.Value,6} {c.Key}"));

    public bool Explains(string difference)
    {
        if (Regex.IsMatch(difference, @"=> refused ours: 5\d\d "))
        {
            return false; // no rule excuses an internal error
        }

        string? reason = _rules.Find(rule => rule.Pattern.IsMatch(difference)).Reason;
        if (reason is null)
        {
            return false;
        }

        _counts.AddOrUpdate(reason, 1, static (_, count) => count + 1);
        return true;
    }
}
