using System.Text;
using Kapell.Base;

namespace Kapell.Mvcc.Values;

/// <summary>One value cannot be read from its file. All other keys are unaffected.</summary>
internal sealed class DamagedValueException(string file, long offset, string reason)
    : ValueReadException($"{file} is damaged at offset {offset}: {reason}. The member repairs the value if another member has it; "
        + "otherwise put or delete the key and compact, or restore a backup")
{
    private const int ShownKeyBytes = 256;

    public string File => file;

    public long Offset => offset;

    public string Reason => reason;

    public static DamagedValueException Of(string file, long offset, ReadOnlySpan<byte> key, string fault)
    {
        string name = GoQuote.Of(Encoding.UTF8.GetString(key[..Math.Min(key.Length, ShownKeyBytes)]));
        return new DamagedValueException(file, offset, $"a value of the key {name} {fault}");
    }
}
