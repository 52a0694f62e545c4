RUN SCRIPT 'itself.sql';
