using Kapell.TestReport;

switch (args)
{
    case ["summary", string parts]:
        bool mustListSkips = Environment.GetEnvironmentVariable("TEST_SKIPS") == "listed";
        Summary summary = new(mustListSkips ? File.ReadAllLines("tests/skips.txt") : null);
        foreach (string[] part in File.ReadLines(parts).Select(static line => line.Split(' ', 3)))
        {
            summary.AddPart(part[2], exitCode: int.Parse(part[0]), seconds: int.Parse(part[1]));
        }

        summary.Print();
        return summary.IsGreen ? 0 : 1;
    case ["coverage", string list, .. string[] reports]:
        Coverage.Print(list, reports);
        return 0;
    default:
        Console.Error.WriteLine("""
            Prints the reports of ./test. Run it in the checkout's root.
              summary PARTS            PARTS has a line "EXIT-CODE SECONDS PATH" for each part, whose results are PATH.xml and PATH.log
              coverage LIST REPORT...  merges Cobertura reports, and writes the lines that no test reached to LIST
            """);
        return 2;
}
