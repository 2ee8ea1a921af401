using System.Globalization;

namespace Kapell.Lifecycle;

/// <summary>The generation of a cluster's store. Each recovery or restore raises the number and draws a new id.</summary>
internal sealed record ClusterEpoch(int Number, string Id)
{
    public static ClusterEpoch First { get; } = new(1, "");

    /// <param name="text">As <see cref="ToString"/> writes it; null for the first epoch.</param>
    /// <exception cref="InvalidDataException">The text is not an epoch.</exception>
    public static ClusterEpoch Parse(string? text)
    {
        string[] words = (text ?? "1").Trim().Split(' ');
        if (!int.TryParse(words[0], NumberStyles.None, CultureInfo.InvariantCulture, out int number) || number == 0)
        {
            throw new InvalidDataException($"\"{text}\" is not a cluster epoch");
        }

        return new ClusterEpoch(number, words.ElementAtOrDefault(1) ?? "");
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Number} {Id}").Trim();
}
