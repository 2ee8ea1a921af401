using System.Net;

namespace Kapell.Traffic.Annotations;

/// <summary>Reads the annotations of one prefix by type. A missing or invalid one reads as null, and an invalid one is reported.</summary>
/// <param name="unread">The annotations by key. Reading removes one, so that those which nothing reads can be reported.</param>
/// <param name="report">Gets the key of an invalid annotation, and the reason.</param>
internal sealed class AnnotationReader(IDictionary<string, string> unread, string prefix, Action<string, string> report)
{
    public string Prefix => prefix;

    public bool Has(string name) => unread.ContainsKey(prefix + name);

    public void Report(string name, string problem) => report(prefix + name, problem);

    /// <param name="use">Gets the value, and throws a <see cref="FormatException"/> if it is invalid.</param>
    public void Use(string name, Action<string> use)
    {
        if (!unread.Remove(prefix + name, out string? value))
        {
            return;
        }

        try
        {
            use(value);
        }
        catch (FormatException e)
        {
            Report(name, e.Message);
        }
    }

    public T? Read<T>(string name, Func<string, T> parse)
    {
        T? value = default;
        Use(name, text => value = parse(text));
        return value;
    }

    public string? Text(string name) => Read(name, static text => text);

    public bool? Switch(string name) => Read<bool?>(name, static text => AnnotationValue.Switch(text));

    public int? Number(string name) => Read<int?>(name, static text => AnnotationValue.Number(text));

    public long? Size(string name) => Read<long?>(name, static text => AnnotationValue.Size(text));

    public IPNetwork[]? Ranges(string name) => Read(name, AnnotationValue.Ranges);

    /// <summary>Reads one of the choices in any letter case, and returns it as it is spelled here.</summary>
    public string? Choice(string name, params string[] choices) => Read(name, text =>
        Array.Find(choices, choice => choice.Equals(text, StringComparison.OrdinalIgnoreCase))
        ?? throw new FormatException($"only {string.Join(", ", choices)} can be served"));
}
