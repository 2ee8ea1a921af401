using System.Security.Cryptography;
using Kapell.Storage;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// A file that keeps room for the runtime. On a full disk containerd cannot record that a container has ended, so even the pod that has
/// filled the disk could not be deleted. The room is given in slices, because another pod that still writes takes what is free.
/// </summary>
/// <param name="rootDir">See <see cref="KubeletOptions.RootDir"/>.</param>
internal sealed class RuntimeReserve(string rootDir)
{
    private const int Bytes = 16 << 20, Slice = 2 << 20;
    private static readonly Lock Changing = new();
    private readonly string _file = Path.Combine(rootDir, "reserve");

    /// <summary>True also when no slice is left. Only a node of <c>kapell up</c> has the file.</summary>
    public bool Exists => File.Exists(_file);

    public bool IsDiskFull => FreeBytes < Slice / 2;

    public bool IsAboveHalf => Length > Bytes / 2;

    private long FreeBytes => new DriveInfo(rootDir).AvailableFreeSpace;

    private long Length => new FileInfo(_file) is { Exists: true } file ? file.Length : 0;

    /// <summary>Writes the file if it is missing or short, and the disk has room again.</summary>
    public void Keep()
    {
        try
        {
            lock (Changing)
            {
                if (Length < Bytes && FreeBytes > 4 * Bytes)
                {
                    Write();
                }
            }
        }
        catch (IOException)
        {
            // The disk has filled meanwhile, or fails. A part is a reserve too, and the next call tries again.
        }
    }

    /// <summary>Frees one slice, if any is left.</summary>
    public void Release()
    {
        lock (Changing)
        {
            if (Length > 0)
            {
                using FileStream file = new(_file, FileMode.Open, FileAccess.Write);
                file.SetLength(Math.Max(0, file.Length - Slice));
            }
        }
    }

    private void Write()
    {
        using FileStream file = UnsyncedFile.Create(_file, DurableFile.Private);
        byte[] block = new byte[64 << 10];
        for (int written = 0; written < Bytes; written += block.Length)
        {
            RandomNumberGenerator.Fill(block); // A file system may compress zeros.
            file.Write(block);
        }
    }
}
