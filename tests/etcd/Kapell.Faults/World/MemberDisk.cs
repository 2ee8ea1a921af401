using System.Globalization;
using Kapell.Lab.Processes;

namespace Kapell.Faults.World;

/// <summary>One member's disk: ext4 on a loop device, so that the test can fill it, throttle it, wipe it and cut its power.</summary>
/// <param name="journal">Whether ext4 has a journal. Without one, the store flushes its log differently, and the file system needs fsck
/// after a power loss.</param>
internal sealed class MemberDisk(string image, string mountPoint, string controlGroup, bool journal)
{
    private const int Mended = 1;
    private const long ImageBytes = 384L << 20;
    private const string BallastName = "ballast";
    private string? _throttled;
    private bool _lostPower;

    public string Path { get; } = mountPoint;

    public string DataDirectory => System.IO.Path.Combine(Path, "data");

    public bool IsMounted { get; private set; }

    public void Make()
    {
        using (FileStream file = File.Create(image))
        {
            file.SetLength(ImageBytes);
        }

        Tool.Run($"mkfs.ext4 -q -F -m 0 {(journal ? "-J size=8" : "-O ^has_journal")} {image}");
        _lostPower = false;
        Directory.CreateDirectory(Path);
        Mount();
    }

    public void Mount()
    {
        if (!IsMounted)
        {
            if (_lostPower && !journal && Tool.Try($"e2fsck -f -y {image}".Split(' ')) is (> Mended, var said))
            {
                throw new FaultsFailedException($"e2fsck {image}: {said}");
            }

            _lostPower = false;
            Tool.Run($"mount -o loop {image} {Path}");
            IsMounted = true;
            File.Delete(System.IO.Path.Combine(Path, BallastName));
        }
    }

    /// <summary>Simulates a power loss. A process that still writes to the disk gets I/O errors.</summary>
    public void PowerOff()
    {
        Native.PowerOff(Path);
        _lostPower = true;
    }

    /// <summary>Unmounts the disk, retrying until no process has a file open on it.</summary>
    public void Unmount()
    {
        for (int attempt = 1; IsMounted; attempt++)
        {
            (int code, string said) = Tool.Try($"umount {Path}".Split(' '));
            IsMounted = code != 0;
            if (IsMounted && attempt == 50)
            {
                throw new FaultsFailedException($"umount {Path}: {said}");
            }

            Thread.Sleep(IsMounted ? 100 : 0);
        }
    }

    /// <summary>Fills the disk with a ballast file until only <paramref name="bytesLeft"/> bytes are free.</summary>
    public void Fill(long bytesLeft)
    {
        using FileStream ballast = File.Create(System.IO.Path.Combine(Path, BallastName));
        byte[] block = new byte[1 << 20];
        Array.Fill(block, (byte)1);
        try
        {
            while (new DriveInfo(Path).AvailableFreeSpace is long free && free > bytesLeft)
            {
                ballast.Write(block, 0, (int)Math.Min(block.Length, free - bytesLeft));
                ballast.Flush();
            }
        }
        catch (IOException)
        {
            // The disk is completely full, which serves the purpose too.
        }
    }

    public void Empty()
    {
        if (IsMounted)
        {
            File.Delete(System.IO.Path.Combine(Path, BallastName));
        }
    }

    /// <summary>Throttles the disk to the given number of writes per second.</summary>
    public void SlowDown(int writesPerSecond)
    {
        string device = Tool.Run($"findmnt -no MAJ:MIN {Path}");
        Throttle(device, writesPerSecond);
        _throttled = device;
    }

    public void SpeedUp()
    {
        if (_throttled is not null)
        {
            Throttle(_throttled, 0);
            _throttled = null;
        }
    }

    private void Throttle(string device, int writesPerSecond) => File.WriteAllText(
        System.IO.Path.Combine(controlGroup, "blkio.throttle.write_iops_device"),
        string.Create(CultureInfo.InvariantCulture, $"{device} {writesPerSecond}"));
}
