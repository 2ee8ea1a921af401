using System.Security.Cryptography;
using System.Text.Unicode;

namespace Kapell.Storage;

/// <summary>
/// The second copy of a small text file whose damage nothing else notices. The copy, <c>NAME.spare</c>, is the content's SHA-256 followed
/// by the content.
/// </summary>
/// <param name="durable">False skips fsync.</param>
internal sealed class SpareCopy(string file, bool durable = true)
{
    /// <summary>A file that differs from its copy in so few bytes is damaged. A new key or ID changes dozens.</summary>
    private const int DamagedBytesMax = 4;

    private string Path => file + ".spare";

    /// <summary>True for content that no program or editor has written: none at all, or bytes that are no text.</summary>
    public static bool IsGarbage(ReadOnlySpan<byte> content)
    {
        bool isUtf16 = content is [0xFF, 0xFE, ..] or [0xFE, 0xFF, ..];
        return !isUtf16 && (content.IsEmpty || content.Contains((byte)0) || !Utf8.IsValid(content));
    }

    /// <summary>True if the content is the copy's with a few changed bytes.</summary>
    public static bool IsNearMiss(byte[] content, byte[] spare) =>
        content.Length == spare.Length && content.Zip(spare).Count(static pair => pair.First != pair.Second) is > 0 and <= DamagedBytesMax;

    /// <returns>Null if the copy is missing, or is itself damaged.</returns>
    public byte[]? Read()
    {
        byte[] stored = File.Exists(Path) ? File.ReadAllBytes(Path) : [];
        byte[] content = [.. stored.Skip(SHA256.HashSizeInBytes)];
        return stored.AsSpan().StartsWith(SHA256.HashData(content)) ? content : null;
    }

    /// <summary>Makes the copy hold the content, unless it does already.</summary>
    public void Update(byte[] content)
    {
        if (!content.AsSpan().SequenceEqual(Read()))
        {
            Write(Path, [.. SHA256.HashData(content), .. content]);
        }
    }

    /// <summary>The same for a start, which must succeed on a full disk.</summary>
    public void UpdateIfRoom(byte[] content)
    {
        try
        {
            Update(content);
        }
        catch (IOException e) when (DiskError.IsFull(e))
        {
            // The caller's next update makes the copy, or reports the full disk.
        }
    }

    /// <summary>Deletes the copy, before the file is deleted on purpose.</summary>
    public void Delete()
    {
        if (File.Exists(Path))
        {
            File.Delete(Path);
            if (durable)
            {
                DurableFile.SyncName(Path);
            }
        }
    }

    /// <summary>Gives the file its intact content. The damaged one stays as <c>NAME.damaged</c>.</summary>
    public void Repair(byte[] intact)
    {
        if (File.Exists(file))
        {
            Write(file + ".damaged", File.ReadAllBytes(file));
        }

        Write(file, intact);
    }

    private void Write(string path, byte[] content)
    {
        if (durable)
        {
            DurableFile.Write(path, content);
        }
        else
        {
            UnsyncedFile.Replace(path, content, DurableFile.Private);
        }
    }
}
