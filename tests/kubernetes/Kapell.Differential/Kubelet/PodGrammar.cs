using System.Text.RegularExpressions;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Kubelet;

/// <summary>Generates the traits of pods from <c>Data/kubelet/traits.txt</c>, which describes its own syntax.</summary>
internal sealed partial class PodGrammar
{
    private const int TraitsPerPod = 14;
    private readonly Dictionary<string, List<string>> _rules = [];

    public PodGrammar()
    {
        List<string> choices = [];
        foreach (string line in TestNode.DataLines("traits.txt"))
        {
            if (line[0] == ' ')
            {
                choices.Add(line.Trim());
                continue;
            }

            choices = [];
            _rules.Add(line, choices);
        }
    }

    public IEnumerable<string> Traits(Random random)
    {
        // Traits interact more often in a pod with few containers.
        string[] containers = ["web", random.Pick(GeneratedPod.ContainerNames), random.Pick(GeneratedPod.ContainerNames)];
        string[] lasting = [.. containers.Where(static name => name != GeneratedPod.InitContainer)];
        for (int i = 1; i <= TraitsPerPod; i++)
        {
            bool isFault = i == TraitsPerPod && random.OneIn(3);
            yield return Expand(isFault ? "<fault>" : "<trait>", random)
                .Replace("%c", random.Pick(containers), StringComparison.Ordinal)
                .Replace("%l", random.Pick(lasting), StringComparison.Ordinal)
                .Replace("%n", $"{random.Next(11_000, 20_000)}", StringComparison.Ordinal); // The number also serves as a port.
        }
    }

    private string Expand(string text, Random random) => Choice().Replace(text, match =>
    {
        string inner = match.Groups[1].Value;
        IReadOnlyList<string> choices = inner.Contains('|') ? inner.Split('|') : _rules[inner];
        return Expand(random.Pick(choices), random);
    });

    [GeneratedRegex("<([^<>]+)>")]
    private static partial Regex Choice();
}
