using System.Security.Cryptography;

namespace Kapell.Storage.Backups;

/// <summary>
/// The recovery phrase of a cluster: 160 random bits in Crockford's base 32, which avoids look-alike characters. Every backup is encrypted
/// with it, so a copy kept off the machines allows a restore after all of them are lost.
/// </summary>
internal static class RecoveryPhrase
{
    private const string Letters = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    private const int Length = 32;
    private const int GroupLength = 4;

    /// <summary>Generates a phrase in the form of the file, without dashes.</summary>
    public static string New() => RandomNumberGenerator.GetString(Letters, Length);

    /// <summary>Normalizes a typed phrase: any case, with or without dashes and blanks, O for 0 and I or L for 1.</summary>
    /// <returns>Null if the text is not a valid phrase.</returns>
    public static string? Parse(string text)
    {
        string plain = new([.. text.ToUpperInvariant().Where(static c => c is not ('-' or ' ' or '\n' or '\r' or '\t'))
            .Select(static c => c switch { 'O' => '0', 'I' or 'L' => '1', _ => c })]);
        return plain.Length == Length && plain.All(Letters.Contains) ? Show(plain) : null;
    }

    public static string Show(string plain) => string.Join('-', plain.Chunk(GroupLength).Select(static g => new string(g)));
}
