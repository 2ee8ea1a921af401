namespace Kapell.SchemaGen;

/// <summary>One type's entry in facts.txt: its package, whether it is atomic for server-side apply, and its fields' attributes.</summary>
internal sealed record TypeFacts(string Package, string Name, bool Atomic)
{
    public Dictionary<string, Dictionary<string, string>> Fields { get; } = new(StringComparer.Ordinal);

    public string FullName => Package + "." + Name;
}

/// <summary>The parsed facts.txt, in which indentation 0 is a package, 1 a type and 2 a field.</summary>
internal sealed class Facts
{
    private readonly Dictionary<string, List<TypeFacts>> _byName = new(StringComparer.OrdinalIgnoreCase);

    public static Facts Read(IEnumerable<string> lines)
    {
        Facts facts = new();
        string package = "";
        TypeFacts? type = null;
        foreach (string line in lines.Where(l => l.Length > 0 && l[0] != '#'))
        {
            string[] words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
            if (line.StartsWith("  ", StringComparison.Ordinal))
            {
                type!.Fields[words[0]] = words[1..].Select(w => w.Split('=', 2)).ToDictionary(w => w[0], w => w.Length > 1 ? w[1] : "");
            }
            else if (line[0] == ' ')
            {
                type = new TypeFacts(package, words[0], words.Contains("atomic"));
                if (!facts._byName.TryGetValue(type.Name, out List<TypeFacts>? same))
                {
                    facts._byName[type.Name] = same = [];
                }

                same.Add(type);
            }
            else
            {
                package = words[0];
            }
        }

        return facts;
    }

    /// <param name="group">The API group in the model's name (<c>Corev1Event</c>), or null if the name has none.</param>
    /// <param name="user">The package that refers to the type. The lookup prefers that package, then meta/v1, then core/v1.</param>
    public TypeFacts Find(string name, string? group, string user)
    {
        if (!_byName.TryGetValue(name, out List<TypeFacts>? all))
        {
            // The type is newer than the table (feature-gated upstream): assume the referring package and no attributes.
            return new TypeFacts(user, name, Atomic: false);
        }

        if (group is not null)
        {
            return all.Single(t => t.Package.Split('.')[^2].Equals(group, StringComparison.OrdinalIgnoreCase));
        }

        return all.Find(t => t.Package == user)
            ?? all.Find(t => t.Package.EndsWith(".meta.v1", StringComparison.Ordinal))
            ?? all.Find(t => t.Package == "io.k8s.api.core.v1")
            ?? all.Single();
    }
}
